/**
 * Estimates the space that jobs take in the database. The estimates depend only on a job's content and not on where the
 * job is stored, so that the amount that enqueueing adds to a counter is the amount that the job's end subtracts.
 */
import type { JobRecord } from '@quorate/core/jobs/job-record';

/** A job's share of the keys and headers that store it while it is unfinished. */
const JOB_OVERHEAD_BYTES = 100;
/** The record that reserves a unique key. */
const UNIQUE_KEY_BYTES = 150;

/** Returns the size of a value as JSON, or 0 for undefined. Escape sequences can make a string six times as large. */
export const estimateJsonBytes = (value: unknown): number =>
  value === undefined ? 0 : Buffer.byteLength(JSON.stringify(value));

type Payload = JobRecord['payload'];

// The limits, the digest, the page and the counters all need the JSON of a payload or its size. Payloads are never
// modified, so both are computed once for each payload object.
const payloadTexts = new WeakMap<Payload, string>();
const payloadSizes = new WeakMap<Payload, number>();

export const serializePayload = (payload: Payload): string => {
  const json = payloadTexts.get(payload) ?? JSON.stringify(payload);
  payloadTexts.set(payload, json);
  return json;
};

/** Returns the size of a payload as JSON, in bytes. `json` is the text from which the payload was parsed, if known. */
export const measurePayload = (payload: Payload, json?: string): number => {
  const bytes = payloadSizes.get(payload) ?? Buffer.byteLength(json ?? serializePayload(payload));
  payloadSizes.set(payload, bytes);
  return bytes;
};

/** Returns the bytes of a job's payload, including its secrets. */
export const getPayloadBytes = ({ payload, ciphertext }: JobRecord): number =>
  measurePayload(payload) + (ciphertext?.length ?? 0);

/** Returns the bytes that an unfinished job adds to the backlog. Only an attempt or a retry changes them. */
export const getBacklogBytes = (record: JobRecord): number =>
  JOB_OVERHEAD_BYTES +
  getPayloadBytes(record) +
  (record.uniqueKey === undefined ? 0 : UNIQUE_KEY_BYTES) +
  estimateJsonBytes(record.history);
