/**
 * Creates and parses job IDs. An ID contains the queue and the priority, so the job's etcd key can be derived from
 * it without an index.
 *
 * An ID consists of these base-36 fields: `queue` (7 characters), `shard` (2), `priority` (1), `time` (9) and `tail`
 * (8). The part from the priority onward is the rank, which sorts in claim order: by priority, then by age.
 *
 * Jobs that are enqueued together are stored in one etcd record, called a page. The last two characters of an ID are
 * the job's slot in its page, and the rest is the name of the page.
 */

/** The shard field of an ID follows the page counter. The queue does not interpret it. */
const SHARD_COUNT = 32;
const QUEUE_CHARS = 7;
const SHARD_CHARS = 2;
/** The length of the strings that {@link encodeTime} returns. */
export const TIME_CHARS = 9;
const RANDOM_CHARS = 4;
const COUNT_CHARS = 2;
const SLOT_CHARS = 2;
const TAIL_CHARS = RANDOM_CHARS + COUNT_CHARS + SLOT_CHARS;
const PAGE_CHARS = QUEUE_CHARS + SHARD_CHARS + 1 + TIME_CHARS + RANDOM_CHARS + COUNT_CHARS;
const JOB_ID = new RegExp(`^[0-9a-z]{${QUEUE_CHARS}}0[0-9a-v][0-9][0-9a-z]{${TIME_CHARS + TAIL_CHARS}}$`);

export type JobIdParts = {
  readonly queueId: string;
  /** Two characters, from "00" to "0v". */
  readonly shard: string;
  /** The priority, time and tail, which sort in claim order. */
  readonly rank: string;
};

/** Encodes Unix milliseconds as a fixed-width string that sorts chronologically. */
export const encodeTime = (ms: number): string => base36(Math.max(0, Math.trunc(ms)), TIME_CHARS);

/** Decodes the result of {@link encodeTime} into Unix milliseconds. */
export const decodeTime = (text: string): number => Number.parseInt(text, 36);

/**
 * Assembles a job ID. `tail` distinguishes the jobs of one millisecond, and consists of 8 characters that sort in
 * enqueue order.
 */
export const makeJobId = (parts: {
  queueId: string;
  shard: string;
  priority: number;
  nowMs: number;
  tail: string;
}): string => `${parts.queueId}${parts.shard}${parts.priority}${encodeTime(parts.nowMs)}${parts.tail}`;

/** Returns the queue ID that a job ID contains. */
export const getJobQueueId = (id: string): string => id.slice(0, QUEUE_CHARS);

/** Splits a job ID into its parts. Returns null if the string is not a job ID. */
export const parseJobId = (id: string): JobIdParts | null => {
  if (!JOB_ID.test(id)) return null;
  const rankStart = QUEUE_CHARS + SHARD_CHARS;
  return { queueId: id.slice(0, QUEUE_CHARS), shard: id.slice(QUEUE_CHARS, rankStart), rank: id.slice(rankStart) };
};

/** Returns the time at which the job was enqueued, in Unix milliseconds, or 0 if the string is not a job ID. */
export const getEnqueueTimeMs = (id: string): number =>
  decodeTime(parseJobId(id)?.rank.slice(1, 1 + TIME_CHARS) ?? '0');

/** Returns the rank (priority, time and tail) of a job ID or page name. Ranks sort in claim order. */
export const getJobRank = (id: string): string => id.slice(QUEUE_CHARS + SHARD_CHARS);

/**
 * Returns the name of the page in which the job was enqueued. For a job that was never in a page, no other job has this
 * name.
 */
export const getPageName = (id: string): string => id.slice(0, PAGE_CHARS);
/** Distinguishes the name of a page from the ID of a job. */
export const isPageName = (name: string): boolean => name.length === PAGE_CHARS;
/** Returns the job's slot, which is its index within its page. */
export const getJobSlot = (id: string): number => Number.parseInt(id.slice(PAGE_CHARS), 36);
export const idInPage = (page: string, slot: number): string =>
  page + (DIGITS.charAt(slot / 36) + DIGITS.charAt(slot % 36));

/**
 * Returns the counter in a job ID or page name. The counter increases with each page and wraps around, so it can be
 * used to distribute pages evenly.
 */
export const getPageCounter = (id: string): number =>
  Number.parseInt(id.slice(PAGE_CHARS - COUNT_CHARS, PAGE_CHARS), 36);

/**
 * Creates a generator of page names. Each name ends with random characters, which distinguish processes, and a counter.
 * New random characters are chosen whenever the counter wraps around, so names do not repeat if the clock is set back.
 */
export const createPageNameGenerator = (
  random: () => number,
): ((parts: { queueId: string; priority: number; nowMs: number }) => string) => {
  let randomPart = '';
  let count = -1;
  return ({ queueId, priority, nowMs }) => {
    count = (count + 1) % 36 ** COUNT_CHARS;
    if (count === 0) randomPart = base36(Math.floor(random() * 36 ** RANDOM_CHARS), RANDOM_CHARS);
    return makeJobId({
      queueId,
      shard: base36(count % SHARD_COUNT, SHARD_CHARS),
      priority,
      nowMs,
      tail: randomPart + base36(count, COUNT_CHARS),
    });
  };
};

/** Inverts each base-36 digit, which reverses the sort order, so that the newest entry sorts first. */
export const newestFirst = (text: string): string => {
  let inverted = '';
  for (const digit of text) inverted += DIGITS[DIGITS.length - 1 - Number.parseInt(digit, 36)] ?? '';
  return inverted;
};
const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz';

/**
 * Derives the seven-character queue ID that job IDs contain.
 *
 * @param digest - The hex-encoded SHA-256 of the queue's name.
 */
export const digestToQueueId = (digest: string): string =>
  base36(Number.parseInt(digest.slice(0, 13), 16) % 36 ** QUEUE_CHARS, QUEUE_CHARS);

const base36 = (value: number, chars: number): string => value.toString(36).padStart(chars, '0').slice(-chars);
