import { describe, expect, it } from 'vitest';
import { restoreRefusal } from './restore-refusal';

describe('what cannot be restored by itself', () => {
  it('is a record of the cluster as it is now', () => {
    expect(restoreRefusal(['ca'])).toBe(
      'This record describes the current state of the cluster, so an older version cannot be restored.',
    );
  });

  it('is not a schedule, nor several records of which one can be', () => {
    expect(restoreRefusal(['schedules/nightly'])).toBeNull();
    expect(restoreRefusal(['ca', 'schedules/nightly'])).toBeNull();
  });

  it('is a prefix with nothing below it that could be', () => {
    expect(restoreRefusal({ prefix: 'events/' })).toBe('Records with this prefix cannot be restored individually.');
    expect(restoreRefusal({ prefix: 'access/' })).toBeNull();
    expect(restoreRefusal({ prefix: 'schedules/night' })).toBeNull();
  });
});
