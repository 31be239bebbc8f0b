import { randomUUID } from 'node:crypto';
import { chooseSignedVm } from '@quorate/core/vms/signed-vm';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { expect, it } from 'vitest';
import type { VmRecord } from '../../resources/definitions/vm';
import { signVm, verifyVm } from './vm-signature';

const createKey = (byte: number, ...former: number[]) =>
  clusterKeyFromBytes(
    Buffer.alloc(32, byte),
    former.map((other) => clusterKeyFromBytes(Buffer.alloc(32, other))),
  );
const id = randomUUID();
const record: VmRecord = {
  ...{ v: 1, node: 'n1', desired: 'running', task: null, metadata: { labels: { tier: 'db' } } },
  spec: {
    ...{ id, name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null, disks: [] },
    ...{ nics: [], ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada' },
  },
};
const sign = (order: bigint, key = createKey(1)) => signVm(key, record, { order, projectId: null });
const signed = sign(5n);
const reported = { id, node: 'n1', signed };

it('verifies a copy after several key rotations, and marks it as outdated', () => {
  expect(verifyVm(createKey(3, 2, 1), reported)).toMatchObject({ order: 5n, metadata: { labels: { tier: 'db' } } });
  expect(sign(6n).digest).toBe(signed.digest);
  expect(sign(5n, createKey(3, 2, 1)).digest).not.toBe(signed.digest);
});

it('verifies a copy with the key of an older recovery kit, unless that key had been deleted', () => {
  const rotated = sign(5n, createKey(3, 2, 1));
  const verify = (key: number, copy = rotated) => verifyVm(createKey(key), { ...reported, signed: copy });
  for (const key of [1, 2, 3]) expect(verify(key)).toMatchObject({ order: 5n });
  expect(verify(1, { ...rotated, order: '6' })).toBe('invalid-signature');
  expect(verify(1, sign(5n, createKey(3, 2)))).toBe('invalid-signature');
});

it('rejects a copy that only a deleted key has signed', () => {
  const forged = { ...signed, formerSignatures: [signed.signature] };
  expect(verifyVm(createKey(3, 2), { ...reported, signed: forged })).toBe('invalid-signature');
});

it('rejects a copy of another cluster, VM or node, and a copy with other labels or a higher order', () => {
  const verify = (changes: object) => verifyVm(createKey(1), { ...reported, ...changes });
  expect(verifyVm(createKey(2), reported)).toBe('invalid-signature');
  expect(verify({ id: randomUUID() })).toBe('invalid-signature');
  expect(verify({ node: 'n2' })).toBe('other-node');
  expect(verify({ signed: { ...signed, content: signed.content.replace('"db"', '"web"') } })).toBe('invalid-signature');
  expect(verify({ signed: { ...signed, order: '6' } })).toBe('invalid-signature');
  expect(verify({ signed: undefined })).toBe('unsigned');
});

it('does not let a delayed copy replace a newer one on the node', () => {
  expect(chooseSignedVm(signed, sign(4n))).toBe(signed);
  expect(chooseSignedVm(signed, undefined)).toBe(signed);
  expect(chooseSignedVm(signed, sign(10n))?.order).toBe('10');
});
