import { expect, it } from 'vitest';
import { projectKind } from '../api/projects';
import type { VmSpec } from '../vms/vm';
import { type DemandChange, findProjectViolations, getVmUsage, NO_USAGE } from './project-limits';

const spec = projectKind.spec.parse({
  quota: { cpus: 4, vms: 0, memory: '1KiB' },
  vlans: '10',
  publishedPorts: '443,8000-8009',
});
const project = { name: 'shop', spec, used: { ...NO_USAGE, cpus: 2, vms: 1 } };
const oneCpu = { after: { cpus: 1 } };

it.each<[string, DemandChange[], string[]]>([
  ['allows exactly the quota', [oneCpu, oneCpu], []],
  ['reports the first change above the quota', [oneCpu, oneCpu, oneCpu, oneCpu], ['2 cpus']],
  ['counts what a later change releases', [{ after: { cpus: 4 } }, { before: { cpus: 2 } }], []],
  ['compares a size in bytes', [{ after: { memoryBytes: 1_024 } }, { after: { memoryBytes: 1 } }], ['1 memoryBytes']],
  ['treats a quota of 0 as a limit', [{ after: { vms: 1 } }], ['0 vms']],
  ['lets a resource keep what it has', [{ before: { vms: 1, pools: ['nas'] }, after: { vms: 1, pools: ['nas'] } }], []],
  [
    'rejects another disk in a revoked pool',
    [{ before: { pools: ['nas'] }, after: { pools: ['nas', 'nas'] } }],
    ['0 pools'],
  ],
  ['allows what is listed', [{ after: { pools: ['local'], vlans: [10], publishedPorts: [443, 8009] } }], []],
  [
    'rejects what is not listed',
    [{ after: { bridges: ['lan'], vlans: [11], publishedPorts: [8010] } }],
    ['0 bridges', '0 vlans', '0 publishedPorts'],
  ],
])('the check of project limits %s', (_, changes, expected) => {
  expect(findProjectViolations(project, changes).map(({ index, field }) => `${index} ${field}`)).toEqual(expected);
});

it('limits VMs by their budget, unless the quota grants more', () => {
  const check = (input: object) =>
    findProjectViolations({ name: 'shop', spec: projectKind.spec.parse(input), used: { ...NO_USAGE, vms: 250 } }, [
      { after: { vms: 1 } },
    ]);
  expect(check({})).toMatchObject([{ code: 'QUOTA_EXCEEDED' }]);
  expect(String(check({})[0]?.hint)).toContain('--budget vms=LIMIT');
  expect(check({ quota: { vms: 251 } })).toEqual([]);
  expect(check({ budgets: { vms: 251 } })).toEqual([]);
});

it('ignores the retired budgets of 0.5.0 in manifests and records, and rejects a misspelled budget', () => {
  const spec = { quota: {}, budgets: { vms: 3, securityGroups: 100, diskBytes: '1TiB' } };
  for (const schema of [projectKind.spec, projectKind.responseSpec])
    expect(schema.parse(spec).budgets).toEqual({ vms: 3 });
  expect(projectKind.spec.safeParse({ budgets: { vm: 3 } }).success).toBe(false);
});

it('counts each snapshot with the full size of its disks and with its memory', () => {
  const MIB = 2 ** 20;
  const vm = {
    memoryBytes: 16 * MIB,
    disks: [{ sizeBytes: 64 * MIB }],
    unusedDisks: [{ slot: 1, sizeBytes: MIB }],
    snapshots: [
      { hasMemory: false, disks: [{ slot: 0 }, { slot: 1 }] },
      { hasMemory: true, memory: { storedBytes: 32 * MIB }, disks: [{ slot: 0 }] },
      // This memory is still being saved, so it counts with its size limit.
      { hasMemory: true, disks: [{ slot: 0 }] },
    ],
  } as unknown as VmSpec;
  expect(getVmUsage(vm).diskBytes).toBe((4 * 64 + 2 + 32 + 104) * MIB);
});

it.each(['0', '9-8', '65536', '80,', '1-2-3', 'http'])('rejects the port list "%s"', (publishedPorts) => {
  expect(projectKind.spec.safeParse({ publishedPorts }).success).toBe(false);
});
