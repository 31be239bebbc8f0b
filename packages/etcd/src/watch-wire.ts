/**
 * A handwritten protobuf decoder for watch responses, which carry tens of thousands of events per second under load.
 */
import type { WatchEvent } from './api';
import { decodeKeyValue, decodeRevision } from './txn-wire';
import { createWireReader } from './wire';

export type WatchMessage = {
  readonly revision: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly cancelReason: string;
  /** The compaction revision if the watch was canceled because of compaction, otherwise 0n. */
  readonly compactRevision: bigint;
  /** True if the response continues in the next message. */
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
};

/** Decodes a WatchResponse. The values of the events are views of `bytes`. */
export const decodeWatchMessage = (bytes: Uint8Array): WatchMessage => {
  const reader = createWireReader(bytes);
  const events: WatchEvent[] = [];
  let revision = 0n;
  let compactRevision = 0n;
  let created = false;
  let canceled = false;
  let fragment = false;
  let cancelReason = '';
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) revision = decodeRevision(reader.bytes());
    else if (field === 3) created = reader.bool();
    else if (field === 4) canceled = reader.bool();
    else if (field === 5) compactRevision = reader.long();
    else if (field === 6) cancelReason = Buffer.from(reader.bytes()).toString('utf8');
    else if (field === 7) fragment = reader.bool();
    else if (field === 11) decodeEvent(reader.bytes(), events);
  }
  return { revision, created, canceled, cancelReason, compactRevision, fragment, events };
};

const decodeEvent = (bytes: Uint8Array, events: WatchEvent[]): void => {
  const reader = createWireReader(bytes);
  let kind: WatchEvent['kind'] = 'put';
  let kv: WatchEvent['kv'] | null = null;
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) kind = reader.bool() ? 'delete' : 'put';
    else if (field === 2) kv = decodeKeyValue(reader.bytes());
  }
  if (kv !== null) events.push({ kind, kv });
};
