import { describe, expect, it } from 'vitest';
import { adminsCodec } from '../modules/access/users/store';
import { keys } from '../platform/store/keys';
import { formProblemOf } from './records';

const kv = (key: string, value: string | Uint8Array) => ({
  key,
  value: typeof value === 'string' ? new TextEncoder().encode(value) : value,
  createRevision: 1n,
  modRevision: 1n,
  lease: 0n,
});

describe('a record', () => {
  it('fits the form of its kind', () => {
    expect(formProblemOf(kv(keys.admins, adminsCodec.encode({ v: 1, ids: ['u'] })))).toBeNull();
  });

  it.each([
    [keys.admins, '{"v":1,"ids":[]}'],
    [keys.user('u'), '{"v":1}'],
    [keys.jobs.live('abc12340v5000000001aaaabbbb'), 'not JSON'],
    [keys.event('e'), '{}'],
    [keys.schedule('nightly'), '{"v":2}'],
    [keys.auditEntry(1), '[]'],
  ])('that does not is told with its key: %s', (key, value) => {
    expect(formProblemOf(kv(key, value))).toContain(key);
  });

  it('of a kind without a form of its own, or of somebody else, is as it is', () => {
    expect(formProblemOf(kv('/registry/pods/a', new Uint8Array([0xff])))).toBeNull();
    expect(formProblemOf(kv(keys.jobs.lane('n1'), '{}'))).toBeNull();
  });
});
