/**
 * Explanations for log messages that are hard to understand, keyed by message. The log adds the
 * explanation to the line as the field `hint`.
 *
 * These messages cannot simply be reworded, because operators search for them and alert on them.
 * Write new messages so that they need no hint.
 */
export const LOG_HINTS: ReadonlyMap<string, string> = new Map([
  [
    "reloaded; addresses, channels, routes, limits and storage change with a restart only",
    "New channels and ingest routes apply at once. A warning names every key that needs a restart.",
  ],
  [
    "nothing outlives this process: every provider in use is memory without a snapshot",
    "All data and sessions are lost at a stop. Use a sqlite provider or set snapshot_dir.",
  ],
  [
    "no channel outlives this process: each is in memory without a snapshot",
    "All channels are emptied at a stop. Give them a durable storage provider.",
  ],
  [
    "the system clock was set; the times of this run move with it",
    "The system time jumped. Timestamps stored since the start are corrected to match.",
  ],
  [
    "some stored times stay as the clock was before it was set",
    "Some timestamps were not corrected after the clock changed, so retention may delete those records early or late.",
  ],
  [
    "ended what leaned on rights that were taken away",
    "Connections, sessions, shared subscriptions and Wills whose permissions were revoked have been removed.",
  ],
  [
    "cannot store that a right was taken away",
    "A session with a revoked permission could not be updated in storage. Check the disk.",
  ],
  [
    "what the file says otherwise than at the start waits for a restart",
    "These changed settings need a restart.",
  ],
  [
    "clients of a listener are not asked who they are; they get what acl_file grants to *",
    "This listener admits anonymous clients. They get the permissions of user * in the ACL file.",
  ],
  [
    "a rule grants this client nothing, for a name in it holds +, # or /",
    "An ACL rule with %u or %c is ignored, because the user name or client id contains +, # or /.",
  ],
  [
    "a session holds limits.session_queue_bytes: its oldest deliveries are dropped",
    "This subscriber's queue is full, so it loses messages. Raise limits.session_queue_bytes or use an append channel.",
  ],
  [
    "retention passed a stored position; the session starts anew",
    "Retention deleted records that this client had not read, so it gets a new session.",
  ],
  [
    "held a consumer at a record that it may not read",
    "Delivery to this client is paused, because the ACL denies it the next record. Grant the topic or narrow the subscription.",
  ],
  [
    "ended a session that holds a subscription refused now",
    "A stored session was deleted, because the configuration no longer allows one of its subscriptions.",
  ],
  [
    "dropped retained values of topics that a channel claims",
    "Retained messages were deleted, because their topics now belong to an append or queue channel.",
  ],
  [
    "a shared group holds limits.session_queue_bytes: its oldest messages are dropped",
    "This shared subscription's queue is full, so it loses messages. Add members or use an append channel.",
  ],
  [
    "held a group at a record that no connected member may read or can take",
    "Delivery to this group is paused, because the ACL or the Maximum Packet Size keeps its next record from every member.",
  ],
  [
    "forgot the position of a group",
    "The position of a group without members was deleted. A new member begins at the channel's start.",
  ],
  [
    "a database file is a mount of its own: after a kill, what was acknowledged stays behind in its log and is lost with the container; mount its folder instead",
    "Only the database file is mounted, so its -wal file is outside the volume. Mount the whole directory.",
  ],
  [
    "a database file has a hard link: whoever opens it by the other name misses its log and its lock",
    "Opening the database through its hard link can corrupt it. Remove the link.",
  ],
  [
    "cannot copy the log of a storage provider into its file",
    "A SQLite checkpoint failed, so the -wal file grows. Check free space and other programs' transactions.",
  ],
  [
    "the log of a storage provider stays beside its file at this stop",
    "The -wal file still holds data. Keep it with the database, also when you copy it.",
  ],
  [
    "the session store is full: broadcasts are not kept for sessions and shared groups",
    "The provider has reached max_bytes, so messages on ordinary topics are not queued for durable subscribers.",
  ],
  [
    "a memory provider holds more than its bound: publishes wait for room",
    "The loaded snapshots exceed max_bytes, so publishes are refused until retention frees space.",
  ],
  [
    "a snapshot is older than the last stop: what came after it is lost",
    "The last stop did not write this snapshot, so older data was loaded.",
  ],
  [
    "held publishes of a snapshot older than the last stop are abandoned",
    "Unfinished QoS 2 publishes in an outdated snapshot were dropped.",
  ],
  [
    "cannot store what is on a session's wire; it is tried again",
    "A session's in-flight messages could not be stored, so its deliveries wait. Check the disk.",
  ],
  [
    "cannot give a session back after a CONNACK that was not written; it is tried every second",
    "A failed session takeover could not be rolled back in storage. Check the disk.",
  ],
  [
    "cannot drop what an ended session left; it is tried every second",
    "The stored data of an ended session could not be deleted yet. Check the disk.",
  ],
  [
    "what an ended session left is dropped now",
    "The stored data of an ended session has now been deleted.",
  ],
  [
    "a channel read came back empty below its next offset",
    "Records are missing from this channel. Run --check-storage.",
  ],
  [
    "cannot resolve a job; it is offered again",
    "A finished job could not be deleted, so a worker will get it again.",
  ],
  [
    "an ingest table could not be swept; it is again at its next turn",
    "Retention failed on this table and will be tried again.",
  ],
  [
    "what AMQP clients settled could not all be stored; it is delivered again",
    "Some AMQP acknowledgements were not stored, so those messages are delivered again after the next start.",
  ],
  [
    "a bridge parks a topic",
    "The peer keeps refusing one record. Only its topic waits, and the bridge tries it again by itself.",
  ],
  [
    "a bridge rule is held and tries again",
    "The peer refuses a topic or a subscription of this rule. The bridge keeps retrying.",
  ],
  [
    "the peer of a bridge retains nothing; values cross without the flag",
    "The peer does not support retained messages, so they are sent without the RETAIN flag.",
  ],
  [
    "a binding to amq.topic belongs to no user, and acl_file does not narrow it",
    "No user is recorded for this binding, so the ACL does not limit what it receives.",
  ],
  [
    "a release failed on an internal error",
    "The PUBREL of a QoS 2 publish failed. This is a bug; please report it.",
  ],
  [
    "a publisher could not be told what became of its publish",
    "An acknowledgement or a delivery may be missing. This is a bug; please report it.",
  ],
  [
    "a snapshot that the last run left out is back as it was",
    "A channel that was not configured in the last run was loaded from its old snapshot.",
  ],
  [
    "a verified certificate has neither a Common Name nor a DNS name and names nobody",
    "The client certificate is valid but contains no name, so it gives no user name.",
  ],
  [
    "channels are stored here and not configured; what they keep is out of reach",
    "The database has data of channels that are not in the configuration. It is kept but not served.",
  ],
  ["hung up a client on request", "An operator disconnected this client."],
  [
    "stored times follow the clock",
    "Stored timestamps were corrected after the system time changed.",
  ],
  [
    "sessions without a cursor in the broadcast log are ended",
    "Stored sessions with incomplete data were deleted.",
  ],
]);

/** A queue's limit is not the cause if its message has the field `shortage`, so these hints come first. */
export const SHORTAGE_HINTS: ReadonlyMap<unknown, string> = new Map([
  ["low_storage", "Storage has no spare room for this queue. Raise the provider's max_bytes."],
  ["disk_full", "The disk has no spare room for this queue. Make room on it."],
  ["low_memory", "Memory has no spare room for this queue. Raise limits.memory."],
]);
