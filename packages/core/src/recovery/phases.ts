/**
 * The phases of a quorum recovery on one host, followed by the phases of undoing it.
 * - `started`: the data has been copied, and nothing else has changed.
 * - `verified`: the new member's data is ready, and etcd has run on it once.
 * - `clearing`: the old data is being set aside.
 * - `cleared`: the old data is set aside, and the new data is being moved into place.
 * - `done`: the recovery is complete.
 * - `undoing`: the recovered data is being set aside.
 * - `returning`: the old data is being moved back.
 * - `undone`: the old data is back. The record remains so that the generation number is not reused.
 */
export const RECOVERY_PHASES = [
  'started',
  'verified',
  'clearing',
  'cleared',
  'done',
  'undoing',
  'returning',
  'undone',
] as const;
