// Converts the records of the fixtures of 0.5.0, after adding what the fixtures have no example of.

import { redactRecord } from '@quorate/core/browse/redact';
import type { KeyValue } from '@quorate/etcd/api';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { listFormats, readFixture } from '../../main/testing/format-fixtures';
import { VmRecordSchema } from '../../modules/resources/definitions/vm';
import { getVmDigest } from '../../modules/vms/state/vm-signature';
import { migrateRecord } from './migrations';
import { createCodec } from './records';
import { pathToKey } from './walk-records';

const readFormat = (version: string, file: string): string =>
  readFixture(listFormats().find(({ name }) => name === `format-${version}`)?.dir ?? expect.fail(version), file);
const frozen = new Map<string, string>(
  readFormat('0.5.0', 'records.jsonl')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line)),
);
const readFrozen = (path: string) => JSON.parse(frozen.get(pathToKey(path)) ?? expect.fail(path));
const toKv = (path: string, record: unknown): KeyValue => ({
  key: pathToKey(path),
  value: Buffer.from(JSON.stringify(record)),
  createRevision: 1n,
  modRevision: 2n,
  lease: 0n,
});
const toJson = (value: Uint8Array): unknown => JSON.parse(Buffer.from(value).toString());

const VM = 'compute/vms/web.shop';
const vm = { ...readFrozen(VM), fromNewerVersion: 1 };
for (const field of ['placedAtMs', 'placedIn', 'generation', 'formerNodes']) delete vm[field];
const task = { jobId: 'j', kind: 'vm.start', isDone: true, requestId: '', generation: 1 };
const haVm = { ...vm, spec: { ...vm.spec, ha: true }, task };
const givenUp = { ...haVm, desired: 'stopped', givenUpReason: 'RestartLimitReached', restartsMs: [1, 2, 3] };
const project = readFrozen('compute/projects/shop');
const withBudgets = (budgets: object) => ({ ...project, spec: { ...project.spec, budgets } });
const kit = readFrozen('recovery-kit');

describe.each([
  {
    name: 'a VM with the marks of a restore',
    kind: 'compute/vms',
    old: { ...vm, provisional: true, lost: { wasRunning: true, order: '7' } },
    current: { ...vm, lost: { wasRunning: true } },
  },
  {
    name: 'an HA VM that was given up without a crash',
    kind: 'compute/vms',
    old: givenUp,
    current: { ...haVm, desired: 'running', restartsMs: [] },
  },
  {
    name: 'a project with a retired budget',
    kind: 'compute/projects',
    old: withBudgets({ vms: 3, uploads: 2 }),
    current: withBudgets({ vms: 3 }),
  },
  {
    name: 'a recovery kit without a Ceph user',
    kind: 'recovery-kit',
    old: { ...kit, storageFsid: 'f' },
    current: { ...kit, storageFsid: 'f', storageUser: 'quorate' },
  },
])('$name', ({ kind, old, current }) => {
  const converted = migrateRecord(toKv(`${kind}/name`, old));

  it('is converted once', () => {
    expect(toJson(converted.value)).toEqual(current);
    expect(migrateRecord(converted)).toBe(converted);
  });

  it('is still readable for 0.6.0', () => {
    const schema = z.fromJSONSchema(JSON.parse(readFormat('0.6.0', 'schemas.json'))[`etcd/${kind}`]);
    expect(schema.safeParse(toJson(converted.value)).error).toBeUndefined();
  });
});

it.each([
  ['a VM that has crashed', toKv(VM, { ...givenUp, crashesMs: [1, 2, 3] })],
  ['a VM that another job has changed', toKv(VM, { ...givenUp, task: { ...task, kind: 'vm.stop' } })],
  ['a VM without HA', toKv(VM, { ...givenUp, spec: { ...vm.spec, ha: false } })],
  ['a recovery kit without storage', toKv('recovery-kit', kit)],
  ['a kind with a longer name', toKv('compute/vms-other/a', givenUp)],
  ["another application's key", toKv('other:/another/v1/compute/vms/a', givenUp)],
  ['a value that is not an object', toKv(VM, null)],
  ['a value that is not JSON', { ...toKv(VM, null), value: Buffer.from('{') }],
])('leaves %s unchanged', (_name, kv) => {
  expect(migrateRecord(kv)).toBe(kv);
});

it('converts in the codec, which keeps the fields of a newer version and the signed copy of a VM', () => {
  const codec = createCodec(VmRecordSchema);
  const old = { ...givenUp, isForeign: true };
  const { value } = codec.decode(toKv(VM, old));
  const written = toJson(codec.encode(value));
  expect(written).toMatchObject({ desired: 'running', fromNewerVersion: 1 });
  expect(written).not.toHaveProperty('isForeign');
  const { key } = createClusterKey();
  expect(getVmDigest(key, value, null)).toBe(getVmDigest(key, VmRecordSchema.parse(old), null));
});

it('hides the secret in a retired kind', () => {
  const path = 'compute/placement-key/all';
  expect(JSON.stringify(redactRecord(path, readFrozen(path)))).not.toContain(readFrozen(path).secret);
});
