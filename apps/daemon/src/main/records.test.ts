import { describe, expect, it } from 'vitest';
import { adminsCodec } from '../modules/access/definitions/user';
import { keys, keysForAudit } from '../platform/store/keys';
import { validateRecord } from './records';

const kv = (key: string, value: string | Uint8Array) => ({
  key,
  value: typeof value === 'string' ? new TextEncoder().encode(value) : value,
  createRevision: 1n,
  modRevision: 1n,
  lease: 0n,
});

describe('validateRecord', () => {
  it('accepts a record that matches the schema of its kind', () => {
    expect(validateRecord(kv(keys.admins, adminsCodec.encode({ v: 1, ids: ['u'] })))).toBeNull();
  });

  it.each([
    [keys.admins, '{"v":1,"ids":[]}'],
    [keys.user('u'), '{"v":1}'],
    [keys.jobs.standalone('abc12340v5000000001aaaabbbb'), 'not JSON'],
    [keys.event('e'), '{}'],
    [keys.schedule('nightly'), '{"v":2}'],
    [keysForAudit('security').entry(1), '[]'],
  ])('reports an invalid record with its key: %s', (key, value) => {
    expect(validateRecord(kv(key, value))).toContain(key);
  });

  it('accepts a key that does not belong to Quorate, and a kind without a schema', () => {
    expect(validateRecord(kv('/registry/pods/a', new Uint8Array([0xff])))).toBeNull();
    expect(validateRecord(kv(keys.jobs.channel('n1'), '{}'))).toBeNull();
  });
});
