import { describe, expect, it } from 'vitest';
import type { NetworkFault } from '../nodes/network-faults';
import { type BypassView, findSlowDisk, planBypass, STABLE_MS } from './bypass';
import type { Bypass } from './ceph';
import { exampleCephState, exampleOsd } from './example-state';

const LINK: Bypass = { kind: 'link', hosts: ['n1', 'n2'], sinceMs: 0 };
const HOST: Bypass = { kind: 'host', host: 'n1', sinceMs: 0 };
const DISK: Bypass = { kind: 'disk', osd: 0, sinceMs: 0 };

const fault = (kind: NetworkFault['fault'], ...hosts: NetworkFault['hosts']): NetworkFault => ({
  networks: ['storage'],
  fault: kind,
  hosts,
});
const probes = (...latenciesMs: number[]) => new Map(latenciesMs.entries());
const plan = (state: Parameters<typeof exampleCephState>[0], view: Partial<BypassView>) =>
  planBypass({
    ...{ faults: [], areGuestsStalled: true, probes: new Map(), stableForMs: 0, nowMs: 0 },
    state: exampleCephState(state),
    ...view,
  });

describe('planBypass', () => {
  it('bypasses a faulty link at once, but a host or a disk only while guests stall', () => {
    const causes = [
      { faults: [fault('loss', 'n1', 'n2')] },
      { faults: [fault('loss', 'n1')] },
      { probes: probes(5_000, 3, 4) },
    ];
    expect(causes.map((cause) => plan({}, cause))).toEqual([LINK, HOST, DISK]);
    expect(causes.map((cause) => plan({}, { ...cause, areGuestsStalled: false }))).toEqual([LINK, null, null]);
  });

  it.each([
    ['guests stall without a fault', {}, { probes: probes(3, 3, 4) }],
    ['all disks are overloaded', {}, { probes: probes(5_000, 900, 800) }],
    ['the switch is at fault', {}, { faults: [fault('loss', 'n1'), fault('loss', 'n2')] }],
    ['Ceph gives up the host itself', {}, { faults: [fault('down', 'n1')] }],
    ['no end of the link has a disk', {}, { faults: [fault('down', 'n4', 'n5')] }],
    ['another host is down', { down: ['n3'] }, { probes: probes(5_000, 3) }],
  ])('takes nothing out of service if %s', (_, state, view) => {
    expect(plan(state, view)).toBeNull();
  });

  it.each([LINK, HOST, DISK])('ends the bypass of a $kind only after the stable period', (bypass) => {
    const state = { bypass, down: bypass === LINK ? [] : ['n1'] };
    expect(plan(state, { stableForMs: STABLE_MS - 1 })).toBe(bypass);
    expect(plan(state, { stableForMs: STABLE_MS })).toBeNull();
  });

  it('returns a disk whose copies are needed, although it is still slow', () => {
    const view = { probes: probes(5_000) };
    expect(plan({ bypass: DISK, down: ['n1', 'n3'] }, view)).toBeNull();
    const faults = [fault('down', 'n2', 'n3')];
    expect(plan({ bypass: DISK, down: ['n1'] }, { ...view, faults })).toMatchObject({ hosts: ['n2', 'n3'] });
  });

  it('keeps its link if a second one fails, and follows a better diagnosis', () => {
    expect(plan({ bypass: LINK }, { faults: [fault('down', 'n1', 'n3'), fault('down', 'n1', 'n2')] })).toBe(LINK);
    expect(plan({ bypass: LINK }, { faults: [fault('loss', 'n1')] })).toEqual(HOST);
  });
});

it('compares a slow disk with the disks of the other hosts', () => {
  const osds = [4_000, 3_000, 20].map((latencyMs, id) => exampleOsd(id, id < 2 ? 'n1' : 'n2', { latencyMs }));
  expect(findSlowDisk({ osds })?.id).toBe(0);
  expect(findSlowDisk({ osds: osds.slice(0, 2) })).toBeNull();
});
