import { expect, it } from 'vitest';
import { projectKind } from '../api/projects';
import { type DemandChange, findProjectViolations, NO_USAGE } from './project-limits';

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

it.each(['0', '9-8', '65536', '80,', '1-2-3', 'http'])('rejects the port list "%s"', (publishedPorts) => {
  expect(projectKind.spec.safeParse({ publishedPorts }).success).toBe(false);
});
