import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { afterEach, describe, expect, it } from 'vitest';
import { type FakeReplica, type FakeReplicaOptions, startFakeReplica } from './fake-replica';

let replica: FakeReplica | undefined;
afterEach(() => replica?.close());

const start = async (options: Partial<FakeReplicaOptions> = {}): Promise<FakeReplica> => {
  replica = await startFakeReplica({ dashboardDir: '/nowhere', ...options });
  return replica;
};
const fetchStatus = async ({ url, apiToken }: FakeReplica, path: string, init: RequestInit = {}): Promise<number> =>
  (
    await fetch(`${url}${path}`, {
      ...init,
      headers: { authorization: `Bearer ${apiToken}`, 'content-type': 'application/json' },
    })
  ).status;

describe('fake replica', () => {
  it('returns a valid response from every list endpoint', async () => {
    const fake = await start();
    const lists = [
      'cluster',
      'events',
      'audit',
      'users',
      'api-tokens',
      'jobs',
      'queues',
      'schedules',
      'workers',
      'backups',
      'certificates',
      'settings',
      ...Object.values(RESOURCE_KINDS).map(({ plural }) => plural),
    ];
    for (const list of lists) expect([list, await fetchStatus(fake, `/v1/${list}`)]).toEqual([list, 200]);
    expect(fake.faults()).toEqual([]);
  });

  it('reports a response that does not match its schema as a fault', async () => {
    const fake = await start({
      services: (defaults) => ({
        settings: { ...defaults.settings, show: () => ({ ...defaults.settings.show(), dataDir: 7 as never }) },
      }),
    });
    expect(await fetchStatus(fake, '/v1/settings')).toBe(500);
    expect(fake.faults()).toEqual([expect.stringContaining('dataDir')]);
  });

  it('applies the settings, ISO images and NICs of a VM edit', async () => {
    const fake = await start();
    const edit = (body: object) => fetchStatus(fake, '/v1/vms/web1', { method: 'PATCH', body: JSON.stringify(body) });
    const spec = { cpus: 2, startOrder: 5, deletionProtection: true, iso: 'installer', secondIso: 'drivers' };
    const addNic = { network: 'office', vlan: 30 };
    expect(await edit({ spec, addNic, setNic: { slot: 0, model: 'e1000e' } })).toBe(202);
    const response = await fetch(`${fake.url}/v1/vms/web1`, { headers: { authorization: `Bearer ${fake.apiToken}` } });
    expect(await response.json()).toMatchObject({ spec, status: { nics: [{ model: 'e1000e' }, addNic] } });
    expect(await edit({ removeNic: 3 })).toBe(404);
  });

  it('rejects writes without quorum', async () => {
    const fake = await start();
    const createJoinToken = () =>
      fetchStatus(fake, '/v1/nodes/join-tokens', { method: 'POST', body: JSON.stringify({ kind: 'cluster' }) });
    fake.setUnreachable('quorate-1', 'quorate-2');
    expect(await createJoinToken()).toBe(503);
    fake.setUnreachable();
    expect(await createJoinToken()).toBe(201);
  });
});
