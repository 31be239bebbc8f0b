import { describe, expect, it } from 'vitest';
import { type ConnectionEvent, initialConnection, isStreaming, nextConnection } from './connection';

const stateAfter = (...events: ConnectionEvent[]) => events.reduce(nextConnection, initialConnection);

describe('nextConnection', () => {
  it('becomes live on the first status and returns the same object for later ones', () => {
    const live = stateAfter('received');
    expect(live.phase).toBe('live');
    expect(nextConnection(live, 'received')).toBe(live);
  });
  it('reconnects after a failure and reports the stream as lost after three consecutive failures', () => {
    expect(stateAfter('received', 'broken')).toEqual({ phase: 'reconnecting', failures: 1 });
    expect(stateAfter('received', 'broken', 'broken')).toEqual({ phase: 'reconnecting', failures: 2 });
    expect(stateAfter('received', 'broken', 'broken', 'broken').phase).toBe('lost');
  });
  it('resets the failure count when a status arrives', () =>
    expect(stateAfter('broken', 'broken', 'received', 'broken')).toEqual({ phase: 'reconnecting', failures: 1 }));
  it('needs polling only when it is neither connecting nor live', () => {
    expect(
      [stateAfter(), stateAfter('received'), stateAfter('broken'), stateAfter('broken', 'broken', 'broken')].map(
        isStreaming,
      ),
    ).toEqual([true, true, false, false]);
  });
});
