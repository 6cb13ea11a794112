/** Counts the garbled notes or positions that the broker has got over, so that a problem can tell. */
class GarbledState {
  /** Also rises when a note that stays in storage is read again. */
  finds = 0;
  /** What has followed, each said once. There are only as many effects as kinds of notes. */
  readonly effects = new Set<string>();

  add(effect: string): void {
    this.finds++;
    this.effects.add(effect);
  }
}

/** What a provider has met since the start, by the severity of its problem. */
export class GarbledStates {
  readonly warning = new GarbledState();
  readonly critical = new GarbledState();
}
