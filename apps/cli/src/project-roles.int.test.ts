/** The CLI as a developer uses it, on one real replica that runs QEMU. The tests run in order and share their VMs. */
// @module-tag extended
import { once } from 'node:events';
import { appendFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import {
  createHost,
  createQuoratedHarness,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { installedRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { type CommandOptions, type CommandResult, runCommand } from './testing/run-command';

const ADDRESS = '127.0.52.171';
const ENDPOINT = `http://${ADDRESS}:8080`;
const PASSWORD = 'a password that is long enough';
const SMALL_VM = '--image tiny --memory 16M --network none';
const WAIT = { timeout: 20_000 };

let quorated: QuoratedHarness;
let host: Host;
let token: string;

const outputOf = ({ status, out, err }: CommandResult): string => {
  if (status !== 0) throw new Error(`quorate exited with ${status}: ${err}`);
  return out;
};
const admin = async (line: string) =>
  outputOf(await runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')]));
const runAsDeveloper = (line: string, options: CommandOptions = {}) =>
  runCommand(line.split(' '), { ...options, env: { XDG_CONFIG_HOME: quorated.directory, ...options.env } });
const developer = async (line: string, options?: CommandOptions) => outputOf(await runAsDeveloper(line, options));
const request = (path: string, body?: object) =>
  fetch(ENDPOINT + path, {
    headers: { authorization: `Bearer ${token}`, ...(body && { 'content-type': 'application/json' }) },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });

describe.skipIf(installedQemu === null)('a developer', () => {
  beforeAll(async () => {
    quorated = await createQuoratedHarness();
    host = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
    await appendFile(host.configFile, 'node: { enabled: true, accel: tcg }\n');
    await quorated.serve(host.configFile).ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: PASSWORD });
    await vi.waitFor(async () => expect(await admin('node ls')).toMatch(/n1 +ready/), WAIT);
    for (const project of ['shop', 'blog']) await admin(`project create ${project}`);
    const { password } = JSON.parse(await admin('user create linus --project-role shop=developer --json'));
    const signIn = `--endpoint ${ENDPOINT} --user linus --password-stdin`;
    await developer(`account password ${signIn}`, { input: `${password}\n${PASSWORD}\n` });
    await developer(`login ${signIn}`, { input: PASSWORD });
    token = JSON.parse(await developer('token create ci --project-role shop=developer --json')).plaintext;
    await admin(`vm create payroll --project blog ${SMALL_VM}`);
    await developer(`vm create web ${SMALL_VM}`);
  }, 120_000);
  afterAll(async () => {
    killQemusUnder(quorated.directory);
    await quorated.remove();
  });

  it('manages VMs and images by their local names', async () => {
    const file = join(quorated.directory, 'blank.raw');
    await writeFile(file, Buffer.alloc(2 ** 20, 1));
    const createImage = `image create blank --file ${file} --format raw`;
    const commands = [
      'status',
      'vm show web',
      'vm logs web',
      'vm label web app=shop',
      'vm stop --force web --yes',
      'vm set web --memory 32M',
      'vm wait web',
      'vm snapshot create web first',
      'vm snapshot delete web first --yes',
      'vm clone web copy',
      'vm disk create copy 1M',
      'vm delete copy --yes',
      'vm start web',
      'network list',
      'network show default',
      'storage list',
      createImage,
    ];
    for (const line of commands) {
      const { status, err } = await runAsDeveloper(line);
      expect.soft(status, `${line}: ${err}`).toBe(0);
    }
    expect((await runAsDeveloper(createImage)).err).toContain('image blank@shop already exists');
    await developer('image delete blank --yes');
  }, 120_000);

  it.skipIf(installedRestic === null)(
    'follows the jobs of a backup',
    async () => {
      const { id } = JSON.parse(await developer('backup create web --node n1 --no-verify --json'));
      await developer(`restore ${id} --name restored --copy-first`);
      const path = join(quorated.directory, 'second');
      await mkdir(path);
      await admin(`storage create second --node n1 --path ${path}`);
      await admin('project set shop --pools all');
      await developer(`backup copy ${id} --node n1 --pool second`);
      await admin(`backup delete ${id} --yes`);
      expect(await developer('job list --all')).toContain('vm.backup-delete');
    },
    120_000,
  );

  it('lists and searches only the jobs and events of the project', async () => {
    for (const [list, search] of [
      ['job list', '--search'],
      ['cluster events', '--text'],
    ]) {
      const output = await developer(`${list} --all --json`);
      expect(output).toContain('web.shop');
      expect(output).not.toMatch(/payroll|replica\.started/);
      expect(await admin(`${list} ${search} payroll --json`)).toContain('payroll');
      expect(await developer(`${list} ${search} payroll --json`)).not.toContain('payroll');
    }
  });

  it('gets the same response for a job of another project as for a deleted job', async () => {
    const [{ id }] = JSON.parse(await admin('job list --project blog --json')).jobs;
    const readResponses = async () => {
      const responses = await Promise.all([
        ...['', '/log', '/watch', '/log/watch'].map((suffix) => request(`/v1/jobs/${id}${suffix}`)),
        request(`/v1/tasks/${id}/cancel`, {}),
        request('/v1/jobs/wait', { ids: [id], wait: 0 }),
      ]);
      return Promise.all(responses.map(async (response) => (await response.text()).replace(/"requestId":"[^"]*"/, '')));
    };
    const before = await readResponses();
    for (const text of before) expect(text).toContain('NOT_FOUND');
    await admin(`job delete ${id} --yes`);
    expect(await readResponses()).toEqual(before);
  });

  it('gets the replicas for failover, but no other cluster data', async () => {
    expect(await (await request('/v1/cluster')).json()).toMatchObject({
      replicas: [{ name: 'n1' }],
      members: [],
      healthChecks: [],
      replicaUrls: [],
    });
    const paths = [
      '/metrics',
      '/v1/audit/export',
      '/v1/files/notes/content',
      '/v1/queues',
      '/v1/cluster/members',
      '/v1/project-members/shop',
    ];
    for (const path of paths) expect.soft((await request(path)).status, path).toBe(403);
    expect((await request('/v1/jobs', { kind: 'vm.backup', payload: { vm: 'web.shop' } })).status).toBe(403);
  });

  it('selects a project with the context, the environment or an option', async () => {
    expect((await runAsDeveloper('project use blog')).status).not.toBe(0);
    await admin('project grant blog --user linus --role viewer');
    await developer('project use shop');
    const env = { QUORATE_PROJECT: 'blog' };
    expect(await developer('vm list')).not.toContain('payroll');
    expect(await developer('vm list -A')).toContain('payroll');
    expect(await developer('vm list', { env })).toContain('payroll');
    expect(await developer('vm list --project shop', { env })).not.toContain('payroll');
    expect(await developer('__complete projects')).toBe('blog\nshop\n');
    expect(await developer('__complete vms --project blog')).toBe('payroll.blog\n');
    expect((await runAsDeveloper('vm stop --force payroll.blog --yes')).status).toBe(77);
  });

  it('streams only events of the project, and loses the stream, the console and the token with the role', async () => {
    const stream = (await request('/v1/events/watch')).text();
    const socket = new WebSocket(`ws://${ADDRESS}:8080/v1/vms/web/console/socket?kind=serial`, {
      headers: { authorization: `Bearer ${token}` },
    });
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');
    await admin('vm delete payroll.blog --yes');
    await developer(`vm create latest ${SMALL_VM}`);
    expect(socket.readyState).toBe(WebSocket.OPEN);
    await admin('project revoke shop --user linus');
    await expect.poll(() => socket.readyState, WAIT).toBe(WebSocket.CLOSED);
    expect(await stream).toMatch(/web\.shop.*latest\.shop/s);
    expect(await stream).not.toContain('payroll');
    expect((await request('/v1/vms/web.shop')).status).toBe(403);
    expect(await admin('cluster audit list --action access.projectMembers.revoke --json')).toContain('linus');
  });

  it('has no role in a new project with the name of a deleted project', async () => {
    await admin('project grant blog --group writers --role developer');
    await admin('token create deploy --project-role blog=viewer');
    expect(await admin('project show --members blog')).toMatch(/user +linus.*group +writers.*token .*deploy/s);
    await admin('project delete blog --yes');
    expect(await developer('account show')).not.toContain('blog');
    await admin('project create blog');
    expect(await admin('project show --members blog')).toContain('has no members');
    await developer('logout');
  });
});
