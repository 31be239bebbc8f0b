/**
 * Ids of jobs. An id carries queue, shard and priority, so that the key of the record follows from it: getting a job by its id is one read,
 * without an index. `queue` (7) · `shard` (2) · `priority` (1) · `time` (9) · `tail` (8), all base 36; what begins with the priority sorts
 * as jobs are claimed: by priority, then by age. All of it but the last two characters names its page, and those two its slot there.
 */

/** Part of every id, and of the keys that versions before 0.3.0 keep jobs under. */
const SHARD_COUNT = 32;
const QUEUE_CHARS = 7;
const SHARD_CHARS = 2;
/** Of `timeText`. */
export const TIME_CHARS = 9;
const OWN_CHARS = 4;
const COUNT_CHARS = 2;
const SLOT_CHARS = 2;
const TAIL_CHARS = OWN_CHARS + COUNT_CHARS + SLOT_CHARS;
const PAGE_CHARS = QUEUE_CHARS + SHARD_CHARS + 1 + TIME_CHARS + OWN_CHARS + COUNT_CHARS;
const JOB_ID = new RegExp(`^[0-9a-z]{${QUEUE_CHARS}}0[0-9a-v][0-9][0-9a-z]{${TIME_CHARS + TAIL_CHARS}}$`);

export type JobIdParts = {
  readonly queueId: string;
  /** Two characters, "00" to "0v". */
  readonly shard: string;
  /** Priority, time and tail: sorts as jobs are claimed. */
  readonly rank: string;
};

/** Milliseconds since the epoch as sortable text. */
export const timeText = (ms: number): string => base36(Math.max(0, Math.trunc(ms)), TIME_CHARS);

/** Milliseconds of such a text. */
export const timeOfText = (text: string): number => Number.parseInt(text, 36);

/** `tail` tells apart what one millisecond brought: 8 characters that sort in the order of enqueueing. */
export const makeJobId = (parts: {
  queueId: string;
  shard: string;
  priority: number;
  nowMs: number;
  tail: string;
}): string => `${parts.queueId}${parts.shard}${parts.priority}${timeText(parts.nowMs)}${parts.tail}`;

/** The queue id in an id of a job. */
export const queueIdIn = (id: string): string => id.slice(0, QUEUE_CHARS);

/** Null for a text that never was a job id. */
export const parseJobId = (id: string): JobIdParts | null => {
  if (!JOB_ID.test(id)) return null;
  const rankAt = QUEUE_CHARS + SHARD_CHARS;
  return { queueId: id.slice(0, QUEUE_CHARS), shard: id.slice(QUEUE_CHARS, rankAt), rank: id.slice(rankAt) };
};

/** When it was enqueued, milliseconds since the epoch; 0 for a text that never was a job id. */
export const enqueuedAtOf = (id: string): number => timeOfText(parseJobId(id)?.rank.slice(1, 1 + TIME_CHARS) ?? '0');

/** Priority, time and tail of a job or a page: sorts as they are claimed. */
export const rankOf = (id: string): string => id.slice(QUEUE_CHARS + SHARD_CHARS);

/** The page that a job was taken in with; one that never lay in a page is alone with this name. */
export const pageOf = (id: string): string => id.slice(0, PAGE_CHARS);
export const slotOf = (id: string): number => Number.parseInt(id.slice(PAGE_CHARS), 36);
export const idInPage = (page: string, slot: number): string =>
  page + (DIGITS.charAt(slot / 36) + DIGITS.charAt(slot % 36));

/** A number that goes round as pages are made: for sharing them out. */
export const lotOf = (id: string): number => Number.parseInt(id.slice(PAGE_CHARS - COUNT_CHARS, PAGE_CHARS), 36);

/**
 * A maker of names for pages: random characters, so that two processes never make the same, then a count. The characters are drawn anew whenever the count
 * begins again, so a clock that is set back brings no name a second time.
 */
export const createPageNames = (
  random: () => number,
): ((parts: { queueId: string; priority: number; nowMs: number }) => string) => {
  let own = '';
  let count = -1;
  return ({ queueId, priority, nowMs }) => {
    count = (count + 1) % 36 ** COUNT_CHARS;
    if (count === 0) own = base36(Math.floor(random() * 36 ** OWN_CHARS), OWN_CHARS);
    return makeJobId({
      queueId,
      shard: base36(count % SHARD_COUNT, SHARD_CHARS),
      priority,
      nowMs,
      tail: own + base36(count, COUNT_CHARS),
    });
  };
};

/** Each digit subtracted from the largest: what is newest sorts first. */
export const newestFirst = (text: string): string => {
  let turned = '';
  for (const digit of text) turned += DIGITS[DIGITS.length - 1 - Number.parseInt(digit, 36)] ?? '';
  return turned;
};
const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz';

/** Seven base-36 characters that stand for a queue in ids; `digest` is the SHA-256 of its name in hex. */
export const queueIdOf = (digest: string): string =>
  base36(Number.parseInt(digest.slice(0, 13), 16) % 36 ** QUEUE_CHARS, QUEUE_CHARS);

const base36 = (value: number, chars: number): string => value.toString(36).padStart(chars, '0').slice(-chars);

/** All shards, in order. */
export const allShards = (): readonly string[] =>
  Array.from({ length: SHARD_COUNT }, (_, at) => base36(at, SHARD_CHARS));
