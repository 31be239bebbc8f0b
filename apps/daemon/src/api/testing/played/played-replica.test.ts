import { afterEach, describe, expect, it } from 'vitest';
import { type PlayedReplica, type PlayedWishes, startPlayedReplica } from './played-replica';

let replica: PlayedReplica | undefined;
afterEach(() => replica?.close());

const start = async (wishes: Partial<PlayedWishes> = {}): Promise<PlayedReplica> => {
  replica = await startPlayedReplica({ dashboardDir: '/nowhere', ...wishes });
  return replica;
};
const statusOf = async ({ url, apiToken }: PlayedReplica, path: string, init: RequestInit = {}): Promise<number> =>
  (
    await fetch(`${url}${path}`, {
      ...init,
      headers: { authorization: `Bearer ${apiToken}`, 'content-type': 'application/json' },
    })
  ).status;

describe('a played replica', () => {
  it('answers every list as a real one would', async () => {
    const played = await start();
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
      'metrics',
    ];
    for (const list of lists) expect([list, await statusOf(played, `/v1/${list}`)]).toEqual([list, 200]);
    expect(played.faults()).toEqual([]);
  });

  it('tells of an answer that does not fit its schema', async () => {
    const played = await start({
      services: (own) => ({ settings: { show: () => ({ ...own.settings.show(), dataDir: 7 as never }) } }),
    });
    expect(await statusOf(played, '/v1/settings')).toBe(500);
    expect(played.faults()).toEqual([expect.stringContaining('dataDir')]);
  });

  it('writes nothing without a quorum', async () => {
    const played = await start();
    const mint = () =>
      statusOf(played, '/v1/nodes/join-tokens', { method: 'POST', body: JSON.stringify({ kind: 'cluster' }) });
    played.setAway('quorate-1', 'quorate-2');
    expect(await mint()).toBe(503);
    played.setAway();
    expect(await mint()).toBe(201);
  });
});
