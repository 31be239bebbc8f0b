/**
 * The phases of a quorum recovery on one host.
 * - `started`: the data has been copied, and nothing else has changed.
 * - `verified`: the new member's data is ready, and etcd has run on it once.
 * - `clearing`: the old data is being set aside.
 * - `cleared`: the old data is set aside, and the new data is being moved into place.
 * - `done`: the recovery is complete.
 * - `undone`: the recovery was aborted. The record remains so that the generation number is not reused.
 */
export const RECOVERY_PHASES = ['started', 'verified', 'clearing', 'cleared', 'done', 'undone'] as const;
