import { describe, expect, it } from 'vitest';
import { getRestoreDisabledReason } from './restore-disabled-reason';

describe('getRestoreDisabledReason', () => {
  it('rejects a record that describes the current state of the cluster', () => {
    expect(getRestoreDisabledReason(['ca'])).toBe(
      'This record describes the current state of the cluster, so an older version cannot be restored.',
    );
  });

  it('allows a schedule, and a list with at least one restorable record', () => {
    expect(getRestoreDisabledReason(['schedules/nightly'])).toBeNull();
    expect(getRestoreDisabledReason(['ca', 'schedules/nightly'])).toBeNull();
  });

  it('rejects a prefix only if it contains no restorable records', () => {
    expect(getRestoreDisabledReason({ prefix: 'events/' })).toBe(
      'Records with this prefix cannot be restored individually.',
    );
    expect(getRestoreDisabledReason({ prefix: 'access/' })).toBeNull();
    expect(getRestoreDisabledReason({ prefix: 'schedules/night' })).toBeNull();
  });
});
