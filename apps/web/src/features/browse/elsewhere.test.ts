import { describe, expect, it } from 'vitest';
import { otherCopies, placeToGo } from './elsewhere';

const member = (name: string, part: { publicUrl?: string | null; phase?: 'ready' | 'unreachable' } = {}) => ({
  name,
  publicUrl: `https://${name}:8080`,
  phase: 'ready' as const,
  ...part,
});

describe('where to look into a snapshot that is not here', () => {
  it('is the first replica that has one and can be reached', () => {
    const members = [member('r1'), member('r2', { phase: 'unreachable' }), member('r3')];
    expect(placeToGo(['r2', 'r3'], members)).toEqual({ replica: 'r3', publicUrl: 'https://r3:8080' });
  });

  it('is nowhere while those that have one are away or have no known address', () => {
    expect(placeToGo(['r2'], [member('r1'), member('r2', { phase: 'unreachable' })])).toBeNull();
    expect(placeToGo(['r2'], [member('r2', { publicUrl: null })])).toBeNull();
    expect(placeToGo(['r9'], [member('r1')])).toBeNull();
  });

  it('is nowhere when the answer does not say who has one', () => {
    expect(placeToGo(undefined, [member('r1')])).toBeNull();
  });
});

describe('other copies of a snapshot that does not open', () => {
  const copy = (replica: string, state: 'verified' | 'failed' | 'not-yet' = 'verified', isReachable = true) => ({
    replica,
    copiedFrom: null,
    isReachable,
    verification: { state, at: null, checks: [], restoreMs: null },
  });

  it('are those of other replicas that are there and not known to be bad', () => {
    expect(
      otherCopies(
        { copies: [copy('r1'), copy('r2', 'failed'), copy('r3', 'verified', false), copy('r4', 'not-yet')] },
        'r1',
      ),
    ).toEqual(['r4']);
    expect(otherCopies(undefined, 'r1')).toEqual([]);
  });
});
