/**
 * The output of `--licenses`. A build replaces it with saguin's licence and the licences of
 * everything bundled. This default is for running from the sources, where nothing is bundled.
 */
export const NOTICES =
  "saguin is under the MIT licence: see LICENSE beside its sources. Nothing is bundled with " +
  "what runs from there;\nthe runtime and the packages it uses, see README.md, come with their own licences.\n";
