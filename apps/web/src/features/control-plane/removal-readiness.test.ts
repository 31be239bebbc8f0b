import { describe, expect, it } from 'vitest';
import { removalDisabledReason } from './removal-readiness';

const getReason = (overrides: Partial<Parameters<typeof removalDisabledReason>[0]>) =>
  removalDisabledReason({
    preview: { verdict: 'safe', consequences: [] },

    isForced: false,
    ...overrides,
  });

describe('removalDisabledReason', () => {
  it('disables the removal until the preview has loaded', () =>
    expect(getReason({ preview: undefined })).toMatch(/has not finished yet/));
  it('allows a safe removal', () => expect(getReason({})).toBeNull());
  it('requires an unsafe removal to be forced', () => {
    const preview = { verdict: 'unsafe', consequences: ['x'] } as const;
    expect(getReason({ preview: { ...preview, consequences: ['x'] } })).toMatch(/unsafe/);
    expect(getReason({ preview: { ...preview, consequences: ['x'] }, isForced: true })).toBeNull();
  });
  it("returns the daemon's reason for a rejected removal, even if it is forced", () => {
    expect(
      getReason({ preview: { verdict: 'refused', consequences: ['It is the last voter.'] }, isForced: true }),
    ).toBe('It is the last voter.');
  });
});
