import { describe, expect, it } from 'vitest';
import { decideRestore, type PeerRestoreState } from './decide';
import type { RestorePhase } from './operation';

const others = (...says: PeerRestoreState['state'][]): PeerRestoreState[] =>
  says.map((state, index) => ({ name: `n${index}`, state }));
/** Builds the state of the deciding replica, which is n2 by default. The coordinator is always n0. */
const localState = (phase: RestorePhase, name = 'n2') => ({ name, phase, coordinator: 'n0' });
const act = (...args: Parameters<typeof decideRestore>) => decideRestore(...args).act;

describe('a prepared replica', () => {
  it('commits as soon as any other replica has committed', () => {
    for (const says of ['committed', 'switched', 'done'] as const) {
      expect(act(localState('prepared'), others(says, 'silent'))).toBe('commit');
      expect(act(localState('prepared'), others('silent', says))).toBe('commit');
    }
  });

  it('aborts if another replica aborted before any commit', () => {
    expect(act(localState('prepared'), others('aborted', 'prepared'))).toBe('abort');
    expect(act(localState('prepared'), others('silent', 'aborted'))).toBe('abort');
    expect(act(localState('prepared'), others('prepared', 'returning'))).toBe('abort');
  });

  it('waits while the coordinator is still working', () => {
    expect(act(localState('prepared'), others('prepared', 'unknown'))).toBe('wait');
    expect(act(localState('prepared'), others('preparing', 'silent'))).toBe('wait');
  });

  it('checks etcd if the coordinator is unreachable or has no record, and waits only for an unreachable one', () => {
    expect(decideRestore(localState('prepared'), others('silent', 'prepared'))).toMatchObject({
      act: 'read-decision',
      mayReconnect: true,
    });
    expect(decideRestore(localState('prepared'), others('silent', 'silent'))).toMatchObject({
      act: 'read-decision',
      mayReconnect: true,
    });
    expect(decideRestore(localState('prepared'), others('unknown', 'prepared'))).toMatchObject({
      act: 'read-decision',
      mayReconnect: false,
    });
    expect(decideRestore(localState('prepared'), [])).toMatchObject({ act: 'read-decision', mayReconnect: true });
  });
});

describe('the coordinator', () => {
  it('checks etcd immediately after an interruption, because it may have committed', () => {
    expect(decideRestore(localState('prepared', 'n0'), others('prepared', 'prepared'))).toMatchObject({
      act: 'read-decision',
      mayReconnect: false,
    });
    expect(decideRestore(localState('prepared', 'n0'), others('silent', 'silent'))).toMatchObject({
      act: 'read-decision',
      mayReconnect: false,
    });
  });

  it('follows the other replicas after an interruption', () => {
    expect(act(localState('prepared', 'n0'), others('done', 'silent'))).toBe('commit');
    expect(act(localState('prepared', 'n0'), others('aborted', 'prepared'))).toBe('abort');
  });

  it('continues after its commit, unless a majority has aborted', () => {
    expect(act(localState('committed', 'n0'), others('prepared', 'silent'))).toBe('commit');
    expect(act(localState('switched', 'n0'), others('aborted', 'prepared'))).toBe('commit');
    expect(act(localState('switched', 'n0'), others('aborted', 'aborted'))).toBe('abort');
    expect(act(localState('switched', 'n0'), others('aborted', 'committed'))).toBe('commit');
  });
});

describe('a committed restore that fails to start', () => {
  it('is rolled back once no majority can serve the restored data', () => {
    expect(decideRestore(localState('failed'), others('failed', 'switched'))).toEqual({
      act: 'abort',
      reason: 'n2 failed to start with the restored data, n0 failed to start with the restored data',
    });
    expect(act(localState('switched'), others('failed', 'failed'))).toBe('abort');
    expect(act(localState('switched'), others('failed', 'returning'))).toBe('abort');
    expect(act(localState('prepared'), others('failed', 'aborted'))).toBe('abort');
    expect(act(localState('failed'), [])).toBe('abort');
    expect(act(localState('failed'), others('switched'))).toBe('abort');
  });

  it('is not rolled back while a majority, including unreachable replicas, may still serve the data', () => {
    expect(act(localState('failed'), others('switched', 'committed'))).toBe('wait');
    expect(act(localState('failed'), others('silent', 'silent'))).toBe('wait');
    expect(act(localState('switched'), others('failed', 'silent'))).toBe('commit');
  });

  it('is never rolled back once any replica has served the data', () => {
    expect(act(localState('failed'), others('done', 'failed'))).toBe('left-behind');
    expect(act(localState('switched'), others('done', 'failed'))).toBe('commit');
  });
});
