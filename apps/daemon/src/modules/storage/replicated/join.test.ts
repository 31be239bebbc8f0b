// Tests which hosts the job lets create Ceph or receive its key. The drill `replicated-storage` uses real Ceph.
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it } from 'vitest';
import type { StorageDeps } from './deps';
import { joinHosts } from './join';
import type { StorageRecord } from './store';

const { signal } = new AbortController();
const NAMES = ['n1', 'n2', 'n3'];
const SET_UP = { generation: 0, disks: [] };

type Request = { hosts: Record<string, string>; selected: string[]; setUp: StorageRecord['setUp'] };

/** A value of `hosts` is the ID of the host's Ceph cluster, or `offline`. Returns the sensitive calls and the error code. */
const join = async ({ hosts, selected, setUp }: Request): Promise<string[]> => {
  const log: string[] = [];
  const call = async (host: string, name: string) => {
    const fsid = hosts[host];
    if (fsid === 'offline') throw new AppError('HOST_SERVICE_UNREACHABLE', { message: host });
    if (name === 'readCephMembership') return { membership: fsid ? { fsid, address: '10.0.0.1', osds: [] } : null };
    if (name === 'createCeph' || name === 'joinCeph') {
      log.push(`${name} ${host}`);
      hosts[host] = 'ours';
    } else if (fsid !== 'ours') throw new AppError('NOT_FOUND', { message: host });
    return { monitors: [], adminKey: 'key' };
  };
  const deps = {
    calls: (host: string) => ({ call: (name: string) => call(host, name) }),
    listHosts: async () => NAMES.map((name) => ({ name, node: {}, member: null, isOnline: false })),
    readRecords: async () => new Map(),
    ...{ clock: systemClock, events: { record: () => undefined }, self: () => ({ name: 'n1' }) },
  } as unknown as StorageDeps;
  const record = { fsid: 'ours', hosts: NAMES, network: null, setUp } as StorageRecord;
  const disks = selected.map((host) => ({ host, address: '10.0.0.1' }));
  await joinHosts(deps, { record, disks }, { report: async () => undefined, signal }).catch(({ code }) =>
    log.push(code),
  );
  return log;
};

describe('joinHosts', () => {
  it.each<[string, Request, string[]]>([
    [
      'creates Ceph on one host',
      { hosts: {}, selected: NAMES, setUp: SET_UP },
      ['createCeph n1', 'joinCeph n2', 'joinCeph n3'],
    ],
    [
      'resumes on the host that has the cluster, although another one is selected first',
      { hosts: { n3: 'ours' }, selected: ['n1', 'n2'], setUp: SET_UP },
      ['createCeph n3', 'joinCeph n1', 'joinCeph n2'],
    ],
    [
      'creates nothing while a recorded host does not respond',
      { hosts: { n3: 'offline' }, selected: ['n1', 'n2'], setUp: SET_UP },
      ['HOST_SERVICE_UNREACHABLE'],
    ],
    ['creates nothing after the set-up', { hosts: {}, selected: NAMES, setUp: null }, ['STORAGE_UNAVAILABLE']],
    [
      'rejects a host of another Ceph cluster',
      { hosts: { n2: 'other' }, selected: NAMES, setUp: SET_UP },
      ['CONFLICT'],
    ],
    [
      'gives the key to a blank host only if it is selected',
      { hosts: { n1: 'ours' }, selected: ['n3'], setUp: null },
      ['joinCeph n3'],
    ],
  ])('%s', async (_, request, expected) => {
    expect(await join(request)).toEqual(expected);
  });
});
