/** Tests that a script gets complete lists, a notice for every list that is cut, and a true exit status. */

import { beforeAll, describe, expect, it } from 'vitest';
import { MAX_PAGE_SIZE } from './commands/paging';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run, runForJson, getCluster } = useSimulatedReplica();
const KEY_COUNT = MAX_PAGE_SIZE + 1;
const JOB_COUNT = 51;

describe('lists', () => {
  beforeAll(async () => {
    const { api } = getCluster();
    await Promise.all(
      Array.from({ length: KEY_COUNT }, (_, index) => api.kv.put.mutate({ key: `key-${index}`, value: 'v' })),
    );
    await Promise.all(Array.from({ length: JOB_COUNT }, () => api.jobs.enqueue.mutate({ kind: 'mail.send' })));
  });

  it('has every item of every page without --limit', async () => {
    const { out, err } = await run('kv list --json');
    expect([JSON.parse(out).entries.length, JSON.parse(out).nextCursor, err]).toEqual([KEY_COUNT, null, '']);
    expect((await run('kv list')).out.match(/^key-/gm)).toHaveLength(KEY_COUNT);
  });

  it.each([
    ['vm list', 'vms.list'],
    ['backup list --by-vm', 'vmBackupPolicies.coverage'],
    ['job schedule list', 'schedules.list'],
    ['job worker list', 'workers.list'],
    ['user list', 'access.users.list'],
    ['user session list', 'access.sessions.list'],
    ['token list', 'access.tokens.list'],
    ['cluster join-token list', 'joinTokens.list'],
  ] as const)('follows the cursor in "%s"', async (line, procedure) => {
    let pages = 0;
    const firstPage = await runForJson(line);
    await getCluster().patch(procedure, () => ({ ...firstPage, nextCursor: ++pages === 1 ? 'aaaaaaaa' : null }));
    expect([(await runForJson(line)).nextCursor, pages]).toEqual([null, 2]);
  });

  it.each(['job list', 'cluster audit list', 'cluster events --limit 1', 'kv list --limit 2'])(
    'says on standard error that "%s" is cut, in every format',
    async (line) => {
      for (const format of ['', ' --json', ' -o yaml'])
        expect(await run(line + format)).toMatchObject({
          status: 0,
          err: expect.stringMatching(/^This list is incomplete\. Add --all .* --cursor \S+ for the next page/),
        });
    },
  );

  it('says nothing about a complete list of jobs', async () => {
    const { out, err } = await run('job list --kind mail.send --all --json');
    expect([JSON.parse(out).jobs.length, err]).toEqual([JOB_COUNT, '']);
  });

  it('says that the log of a host is cut', async () => {
    const line = { id: '1', at: new Date(0).toISOString(), level: 'info', message: 'ready', facts: '' } as const;
    await getCluster().patch('diagnostics.log', async (real) => ({ ...(await real()), lines: [line] }));
    expect((await run('host logs --limit 1 --json')).err).toBe('Older lines may be omitted, because --limit is 1.\n');
  });

  it('names unreadable records and omitted tasks on standard error', async () => {
    await getCluster().patch('vms.list', async (real) => ({ ...(await real()), unreadable: ['web'] }));
    expect((await run('vm list --json')).err).toBe('The record of web cannot be read.\n');
    await getCluster().patch('tasks.list', () => ({ items: [], isPartial: false, hasOlderResults: true }));
    expect((await run('task list --json')).err).toContain('Older results are omitted');
  });
});

it('stores the line endings of a value from standard input, without the last one', async () => {
  await run('kv put settings -', { input: 'a=1\r\nb=2\r\n' });
  expect(await getCluster().api.kv.get.query({ key: 'settings' })).toMatchObject({ value: 'a=1\r\nb=2' });
});
