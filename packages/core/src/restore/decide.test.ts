import { describe, expect, it } from 'vitest';
import { decideRestore, type Heard } from './decide';
import type { RestorePhase } from './operation';

const others = (...says: Heard['says'][]): Heard[] => says.map((one, at) => ({ name: `n${at}`, says: one }));
/** n0 coordinates; whoever decides is n2, or n0 itself. */
const as = (phase: RestorePhase, name = 'n2') => ({ name, phase, coordinator: 'n0' });
const act = (...given: Parameters<typeof decideRestore>) => decideRestore(...given).act;

describe('a prepared replica', () => {
  it('goes forward as soon as anybody has', () => {
    for (const says of ['committed', 'switched', 'done'] as const) {
      expect(act(as('prepared'), others(says, 'silent'))).toBe('commit');
      expect(act(as('prepared'), others('silent', says))).toBe('commit');
    }
  });

  it('goes back when anybody gave up, since nobody can have decided then', () => {
    expect(act(as('prepared'), others('aborted', 'prepared'))).toBe('abort');
    expect(act(as('prepared'), others('silent', 'aborted'))).toBe('abort');
    expect(act(as('prepared'), others('prepared', 'returning'))).toBe('abort');
  });

  it('waits while the coordinator is at it', () => {
    expect(act(as('prepared'), others('prepared', 'unknown'))).toBe('wait');
    expect(act(as('prepared'), others('preparing', 'silent'))).toBe('wait');
  });

  it('asks the register when the coordinator is gone or has forgotten, and gives one that may come back some time', () => {
    expect(decideRestore(as('prepared'), others('silent', 'prepared'))).toMatchObject({
      act: 'ask',
      mayComeBack: true,
    });
    expect(decideRestore(as('prepared'), others('silent', 'silent'))).toMatchObject({ act: 'ask', mayComeBack: true });
    expect(decideRestore(as('prepared'), others('unknown', 'prepared'))).toMatchObject({
      act: 'ask',
      mayComeBack: false,
    });
    expect(decideRestore(as('prepared'), [])).toMatchObject({ act: 'ask', mayComeBack: true });
  });
});

describe('the coordinator', () => {
  it('that was interrupted asks the register at once: it may have decided', () => {
    expect(decideRestore(as('prepared', 'n0'), others('prepared', 'prepared'))).toMatchObject({
      act: 'ask',
      mayComeBack: false,
    });
    expect(decideRestore(as('prepared', 'n0'), others('silent', 'silent'))).toMatchObject({
      act: 'ask',
      mayComeBack: false,
    });
  });

  it('that was interrupted believes what the others did', () => {
    expect(act(as('prepared', 'n0'), others('done', 'silent'))).toBe('commit');
    expect(act(as('prepared', 'n0'), others('aborted', 'prepared'))).toBe('abort');
  });

  it('that decided goes forward, unless a majority has given up meanwhile', () => {
    expect(act(as('committed', 'n0'), others('prepared', 'silent'))).toBe('commit');
    expect(act(as('switched', 'n0'), others('aborted', 'prepared'))).toBe('commit');
    expect(act(as('switched', 'n0'), others('aborted', 'aborted'))).toBe('abort');
    expect(act(as('switched', 'n0'), others('aborted', 'committed'))).toBe('commit');
  });
});

describe('what was decided and cannot be served', () => {
  it('is taken back by all once no majority is left for it', () => {
    expect(decideRestore(as('failed'), others('failed', 'switched'))).toEqual({
      act: 'abort',
      reason: 'n2 failed to start with the restored data, n0 failed to start with the restored data',
    });
    expect(act(as('switched'), others('failed', 'failed'))).toBe('abort');
    expect(act(as('switched'), others('failed', 'returning'))).toBe('abort');
    expect(act(as('prepared'), others('failed', 'aborted'))).toBe('abort');
    expect(act(as('failed'), [])).toBe('abort');
    expect(act(as('failed'), others('switched'))).toBe('abort');
  });

  it('waits while a majority may serve it, and for whoever is silent', () => {
    expect(act(as('failed'), others('switched', 'committed'))).toBe('wait');
    expect(act(as('failed'), others('silent', 'silent'))).toBe('wait');
    expect(act(as('switched'), others('failed', 'silent'))).toBe('commit');
  });

  it('is never taken back once anybody has served it', () => {
    expect(act(as('failed'), others('done', 'failed'))).toBe('alone');
    expect(act(as('switched'), others('done', 'failed'))).toBe('commit');
  });
});
