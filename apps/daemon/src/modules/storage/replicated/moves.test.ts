// Tests the calls with which the leader follows new addresses. `ceph.drill.test.ts` runs these calls against real Ceph.
import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import type { StorageDeps } from './deps';
import { restoreQuorum, watchNodeAddresses } from './moves';
import type { StorageRecord } from './store';

const { signal } = new AbortController();
const NAMES = ['n1', 'n2', 'n3'];
const RECORD = { fsid: 'ours', hosts: NAMES, network: null } as StorageRecord;
const oldAddress = (name: string): string => `10.0.0.${name.slice(1)}`;
const newAddress = (name: string): string => `10.9.0.${name.slice(1)}`;
const toReport = (address: string) => ({ network: { links: [{ addresses: [`${address}/24`] }] } });

/** All hosts have new addresses. `errors` has the error with which a host responds to `readCephMonitorMap`. */
const restore = async (errors: Record<string, 'CONFLICT' | 'HOST_COMMAND_FAILED'>) => {
  const moves: string[] = [];
  const call = async (host: string, name: string, input: { address: string; monitors: string[] }) => {
    const membership = { fsid: 'ours', address: oldAddress(host), monitors: NAMES.map(oldAddress), hasMonitor: true };
    if (name === 'readCephMembership') return { membership };
    if (name === 'moveCeph') return moves.push(`${input.address}: ${input.monitors.join(' ')}`);
    if (errors[host]) throw new AppError(errors[host], { message: host });
    return { map: { epoch: 3, monitors: NAMES.map((other) => ({ name: other, address: oldAddress(other) })) } };
  };
  const deps = {
    calls: (host: string) => ({ call: call.bind(null, host) }),
    listHosts: async () =>
      NAMES.map((name) => ({ name, node: {}, member: { replicaUrl: `https://${newAddress(name)}` }, isOnline: true })),
    readRecords: async () => new Map(NAMES.map((name) => [name, { report: toReport(newAddress(name)) }])),
    ...{ events: { record: () => undefined }, logger: { warn: () => undefined }, refresh: async () => undefined },
  } as unknown as StorageDeps;
  await restoreQuorum(deps, RECORD, signal).catch(({ code }) => moves.push(code));
  return moves;
};

it('moves a majority of the monitors although one is broken', async () => {
  expect(await restore({ n3: 'HOST_COMMAND_FAILED' })).toEqual([
    '10.9.0.1: 10.9.0.1 10.9.0.2 10.0.0.3',
    '10.9.0.2: 10.9.0.1 10.9.0.2 10.0.0.3',
  ]);
});

it('changes no map without a majority, or if one host sees a quorum', async () => {
  expect(await restore({ n2: 'HOST_COMMAND_FAILED', n3: 'HOST_COMMAND_FAILED' })).toEqual([]);
  expect(await restore({ n3: 'CONFLICT' })).toEqual(['CONFLICT']);
});

it('stores the report of a node that connects with a new address, and wakes the loop', async () => {
  const steps: string[] = [];
  let attempts = 0;
  const call = async (host: string) => {
    if (host === 'n2') return toReport(oldAddress(host));
    attempts += 1;
    return attempts === 1 ? Promise.reject(new Error('not reachable yet')) : toReport(newAddress(host));
  };
  const deps = {
    calls: (host: string) => ({ call: () => call(host) }),
    clock: { sleep: async () => undefined },
    links: { onConnected: (listener: (name: string) => void) => ['n2', 'n1'].map((name) => listener(name)) },
    readRecords: async () => new Map(NAMES.map((name) => [name, { report: toReport(oldAddress(name)) }])),
    refresh: async (name: string) => steps.push(`refresh ${name}`),
  } as unknown as StorageDeps;
  watchNodeAddresses(deps, { isActive: () => true, onChange: () => steps.push('wake') });
  await expect.poll(() => steps).toEqual(['refresh n1', 'wake']);
});
