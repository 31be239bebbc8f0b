/** The state of the live status stream. `nextConnection` is its pure transition function. */
export type Connection =
  /** The first connection attempt is in progress. */
  | { readonly phase: 'connecting' }
  | { readonly phase: 'live' }
  /** `failures` counts how many consecutive times the stream broke or could not be opened. */
  | { readonly phase: 'reconnecting'; readonly failures: number }
  | { readonly phase: 'lost'; readonly failures: number };

export type ConnectionEvent = 'received' | 'broken';

/** The number of consecutive failures at which the stream is reported as lost instead of reconnecting. */
const LOST_AFTER_FAILURES = 3;

export const initialConnection: Connection = { phase: 'connecting' };

/** Returns the state after an event, or the same object if nothing changes. */
export const nextConnection = (connection: Connection, event: ConnectionEvent): Connection => {
  if (event === 'received') return connection.phase === 'live' ? connection : { phase: 'live' };
  const failures = 'failures' in connection ? connection.failures + 1 : 1;
  return { phase: failures >= LOST_AFTER_FAILURES ? 'lost' : 'reconnecting', failures };
};

/** Returns true if no polling is needed, because the stream is delivering changes or is about to. */
export const isStreaming = (connection: Connection): boolean =>
  connection.phase === 'live' || connection.phase === 'connecting';
