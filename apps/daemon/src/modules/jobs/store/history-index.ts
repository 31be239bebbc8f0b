/**
 * Builds the writes of the history index, which lists the records of finished jobs by class and in the order in which
 * they finished. An entry is written, changed and deleted in the same transactions as its record, and carries the
 * record's share of the counters. Eviction therefore needs to read neither records nor payloads.
 */
import { getHistoryGroup } from '@quorate/core/jobs/eviction';
import { encodeTime, getJobQueueId } from '@quorate/core/jobs/job-id';
import type { FinishedJobRecord, HistoryEntryRecord } from '@quorate/core/jobs/job-record';
import { countSlots } from '@quorate/core/jobs/slots';
import { keys } from '../../../platform/store/keys';
import type { CountChange, QueueWrite } from './write-channel';

/** For a record in `completions/`, `id` is the ID of the job whose slot is in the record's key. */
export type HistoryEntry = Omit<HistoryEntryRecord, 'v'> & { readonly id: string; readonly endedAtMs: number };

/** The key of a finished job's record, and its entry. */
const RECORD_OVERHEAD_BYTES = 220;

/** Returns the entry for a finished job's own record. `value` is the encoded record. */
export const getFinishedEntry = (
  id: string,
  { phase, endedAtMs }: FinishedJobRecord,
  value: Uint8Array,
): HistoryEntry => ({ id, phase, endedAtMs, bytes: RECORD_OVERHEAD_BYTES + value.length });

export const countEntryJobs = ({ slots }: HistoryEntry): number => (slots === undefined ? 1 : countSlots(slots));

/** Builds the step that stores an entry, and adds its jobs and bytes to the counters. */
export const putHistoryEntry = (entry: HistoryEntry): Pick<QueueWrite, 'ops' | 'counts'> => {
  const { phase, bytes, slots } = entry;
  const value = Buffer.from(JSON.stringify({ v: 1, phase, bytes, slots } satisfies HistoryEntryRecord));
  return { ops: [{ kind: 'put', key: getEntryKey(entry), value }], counts: countEntry(entry, 1) };
};

/** Builds the step that deletes an entry, and subtracts its jobs and bytes from the counters. */
export const dropHistoryEntry = (entry: HistoryEntry): Pick<QueueWrite, 'ops' | 'counts'> => ({
  ops: [{ kind: 'delete', key: getEntryKey(entry) }],
  counts: countEntry(entry, -1),
});

const getEntryKey = ({ id, phase, endedAtMs }: HistoryEntry): string =>
  `${keys.jobs.history(getJobQueueId(id), getHistoryGroup(phase))}${encodeTime(endedAtMs)}/${id}`;

const countEntry = (entry: HistoryEntry, direction: 1 | -1): CountChange[] => {
  const queueId = getJobQueueId(entry.id);
  return [
    { queueId, phase: entry.phase, by: direction * countEntryJobs(entry) },
    { queueId, phase: `${getHistoryGroup(entry.phase)}Bytes` as const, by: direction * entry.bytes },
  ];
};
