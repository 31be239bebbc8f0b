/** Manifests from the command line on one real replica, with the kinds that require no QEMU. */
import { appendFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  createHost,
  createQuoratedHarness,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

const EXTENDED = { tags: ['extended'] };
const ADDRESS = '127.0.202.38';
const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB first';
const env = { QUORATE_SECRET_URL: 'https://example.com/hunter2' };

let quorated: QuoratedHarness;
let host: Host;

const quorate = (line: string, options: CommandOptions = {}) =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { env, ...options });
const outputOf = async (line: string, input = ''): Promise<string> => {
  const { status, out, err } = await quorate(line, { input });
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${out}${err}`);
  expect(out + err).not.toContain('hunter');
  return out;
};
const document = (kind: string, name: string, spec: string) =>
  `---\napiVersion: quorate/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: { ${spec} }\n`;
const group = (name: string, spec = 'selector: app=web') => document('SecurityGroup', name, spec);
const save = async (name: string, text: string): Promise<string> => {
  const file = join(quorated.directory, name);
  await mkdir(join(file, '..'), { recursive: true });
  await writeFile(file, text);
  return file;
};

const CHANNEL = document('AlertChannel', 'ops', 'kind: webhook, url: !secret URL, severity: critical');
const SCHEDULE = document(
  'Schedule',
  'ping',
  'isPaused: true, timing: { every: 120m }, job: { kind: app.ping, payload: { hook: !secret URL, count: 1 }, secrets: [hook], retry: { cap: 60s }, timeout: 60s }',
);

describe('manifest commands', () => {
  beforeAll(async () => {
    quorated = await createQuoratedHarness();
    host = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
    if (installedQemu !== null) await appendFile(host.configFile, 'node: { enabled: true, accel: tcg }\n');
    await quorated.serve(host.configFile).ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  });
  afterAll(() => quorated.remove());

  it('names the file, line and field of every problem in a directory, and changes nothing', async () => {
    const first = await save('bad/a.yaml', group('valid') + group('typo', 'selector: a=b, inbund: []'));
    const second = await save(
      'bad/more/b.yml',
      document('LoadBalancer', 'lb', 'network: none, port: 80, selector: a=b'),
    );
    await save('bad/.github/ci.yaml', 'jobs: [');
    const { status, err } = await quorate(`apply -f ${join(first, '..')} -f ${first}`);
    expect(status).toBe(64);
    expect(err).toContain(`${first}:10:24: spec.inbund is not a known field\n${second}:5:9: spec.network`);
    expect(err).toContain('the manifests have 2 problems, so nothing was changed');
    const { data } = JSON.parse((await quorate(`apply --diff -f ${first} -o json`)).err);
    expect(data.problems).toMatchObject([{ file: first, line: 10, column: 24, path: ['spec', 'inbund'] }]);
    expect(await outputOf('export security-groups')).toBe('');
  });

  it('prunes only the named set, and only after confirmation', async () => {
    await outputOf('apply -f - --set one', group('kept') + group('pruned'));
    await outputOf('apply -f - --set two', group('other'));
    const file = await save('one.yaml', group('kept', 'selector: app=db'));
    const plan = await quorate(`apply --diff -f ${file} --set one --prune`);
    expect(plan.status).toBe(1);
    expect(plan.out).toContain('~ update SecurityGroup kept\n    spec.selector: "app=web" -> "app=db"\n');
    expect(plan.out).toContain('- delete SecurityGroup pruned\n');
    const prune = `apply -f ${file} --prune --set`;
    expect((await quorate(`${prune} two --yes`)).err).toContain('would delete the whole set');
    expect((await quorate(`${prune} one`)).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(`${prune} one`, { answer: 'two' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(`${prune} one`, { answer: 'one' })).out).toContain('Done: 1 updated, 1 deleted.');
    expect((await outputOf('export security-groups')).match(/(?<=name: ).*/g)).toEqual(['kept', 'other']);
  });

  it('does not prune the selected project with the manifests of another project', async () => {
    const toManifest = (project: string) => document('Project', project, '') + group(`web, project: ${project}`);
    for (const project of ['live', 'staging']) await outputOf('apply -f - --set app', toManifest(project));
    const prune = 'apply -f - --set app --prune --yes';
    const { err } = await quorate(prune, { input: toManifest('staging'), env: { QUORATE_PROJECT: 'live' } });
    expect(err.replace(/\s+/g, ' ')).toContain('the whole set app in project live');
    await outputOf('apply --diff -f -', toManifest('live'));
    expect(await outputOf(prune, document('Project', 'live', ''))).toContain('Done: 1 deleted, 1 unchanged.');
  });

  it.each([
    ['alert channel get ops', CHANNEL, 'critical', 'warning'],
    ['job schedule get ping', SCHEDULE, 'every: 2h', 'cron: " 0 3 * * * "'],
    ['account ssh-key get laptop', document('SSHKey', 'laptop', `publicKey: "${SSH_KEY}\\n"`), 'first', 'second'],
    ['image catalog get debian', document('ImageCatalog', 'debian', 'url: "https://example.com/old"'), '/old', '/new'],
  ])('creates, exports, updates and deletes the resource of "%s"', EXTENDED, async (...[get, manifest, from, to]) => {
    expect(await outputOf('apply -f - --set kinds', manifest)).toContain('Done: 1 created.');
    const exported = await outputOf(`${get} -o yaml`);
    for (const same of [manifest, exported]) await outputOf('apply --diff -f -', same);
    expect(await outputOf('apply -f - --set kinds --yes', exported.replace(from, to))).toMatch(/1 (updated|replaced)/);
    await outputOf('apply --diff -f -', exported.replace(from, to));
    await outputOf('apply -f - --set kinds --yes', exported);
    // The updates had no secrets, so this shows that the stored secrets were kept.
    await outputOf('apply --diff -f -', manifest);
    expect(await outputOf('export --set kinds')).toBe(exported);
    expect((await quorate('delete -f - --yes', { input: manifest, env: {} })).out).toContain('Done: 1 deleted.');
    expect((await quorate(`${get} -o yaml`)).err).toContain('NOT_FOUND');
  });

  it('deletes nothing if the wrong project is selected, and says why', EXTENDED, async () => {
    const input = group('web, project: production');
    await outputOf('apply -f -', document('Project', 'production', '') + input);
    for (const command of ['apply --diff', 'apply', 'delete --yes'])
      expect((await quorate(`${command} -f - --project default`, { input })).err).toContain(
        '<stdin>:4:24: metadata.project must match --project default, but is production',
      );
    expect((await quorate('delete -f - --yes', { input: group('web') })).err).toContain('Found nothing to delete');
    expect(await outputOf('delete -f - --yes --project production', input)).toContain('Done: 1 deleted.');
  });

  it.skipIf(installedQemu === null)('shortens the retention of a schedule only with --allow-data-loss', async () => {
    await vi.waitFor(async () => expect(await outputOf('node ls')).toMatch(/n1 +ready/), { timeout: 30_000 });
    const vm = document('VM', 'mail', 'image: tiny, memory: 16MiB, powerState: stopped');
    const toManifest = (retention: string) => {
      const job = `kind: vm.backup, payload: { vm: mail, node: n1, retention: { ${retention} } }`;
      return document('Schedule', 'nightly', `isPaused: true, timing: { every: 24h }, job: { ${job} }`);
    };
    await outputOf('apply -f - --wait', vm + toManifest('daily: 7, weekly: 0'));
    await outputOf('apply -f -', toManifest('daily: 14, weekly: 4'));
    expect((await quorate('apply -f - --yes', { input: toManifest('daily: 14') })).err).toContain(
      'DATA_LOSS_NOT_ALLOWED',
    );
    expect(await outputOf('apply -f - --yes --allow-data-loss', toManifest('daily: 2, weekly: 4'))).toContain(
      '[DESTROYS DATA]',
    );
    await outputOf('delete -f - --yes --wait', vm + toManifest('daily: 2, weekly: 4'));
  });

  it('updates a changed secret without showing it', async () => {
    const input = CHANNEL + SCHEDULE;
    await outputOf('apply -f -', input);
    const option = `--secret-file URL=${await save('url', 'https://example.com/hunter3\n')}`;
    expect(JSON.parse(await outputOf(`apply -f - ${option} -o json`, input))).toMatchObject({
      state: 'done',
      resources: Array(2).fill({ action: 'update', state: 'done', changes: [{ isSecret: true }] }),
    });
    const newEnv = { QUORATE_SECRET_URL: 'https://example.com/hunter3' };
    expect((await quorate('apply --diff -f -', { input, env: newEnv })).out).toBe('No changes to 2 resources.\n');
    expect(await outputOf('cluster audit list --all -o json')).toContain('alerts.putChannel');
  });

  it('gives an operator the same plan for a correct and an incorrect secret', async () => {
    await outputOf('apply -f -', CHANNEL);
    const created = await host.call('mutation', 'access.tokens.create', { name: 'operator', role: 'operator' });
    const args = [
      'apply',
      '--diff',
      '-f',
      '-',
      '--endpoint',
      `http://${ADDRESS}:8080`,
      '--token',
      (created as { plaintext: string }).plaintext,
    ];
    const correct = await runCommand(args, { input: CHANNEL, env });
    expect(correct.err).toContain('FORBIDDEN');
    expect(await runCommand(args, { input: CHANNEL, env: { QUORATE_SECRET_URL: 'https://example.com/x' } })).toEqual(
      correct,
    );
  });

  it('serves the JSON Schema without authentication', EXTENDED, async () => {
    const response = await fetch(`http://${ADDRESS}:8080/v1/manifests/schema`);
    expect(await response.json()).toEqual(JSON.parse(await outputOf('export --schema')));
  });

  it.skipIf(installedQemu === null)('asks before an older export removes deletion protection', EXTENDED, async () => {
    await vi.waitFor(async () => expect(await outputOf('node ls')).toMatch(/n1 +ready/), { timeout: 30_000 });
    await outputOf('apply -f - --wait', document('VM', 'db', 'image: tiny, memory: 16MiB, powerState: stopped'));
    const exported = await outputOf('export vm db');
    const file = await save('db.yaml', exported);
    await outputOf('apply -f - --wait', exported.replace('deletionProtection: false', 'deletionProtection: true'));
    expect((await quorate(`apply -f ${file}`)).err).toContain('VM db loses its deletion protection.');
    expect((await quorate('vm delete db --yes')).err).toContain('VM_PROTECTED');
    expect((await quorate(`apply -f ${file} --wait`, { answer: 'yes' })).out).toContain('Done: 1 updated.');
    await outputOf(`delete -f ${file} --yes --wait`);
  });

  it.skipIf(installedQemu === null)('shows the cloud-init secrets that a replacement removes', EXTENDED, async () => {
    await vi.waitFor(async () => expect(await outputOf('node ls')).toMatch(/n1 +ready/), { timeout: 30_000 });
    const vm = (name: string, image: string, cloudInit: string) =>
      document('VM', name, `image: ${image}, memory: 16MiB, powerState: stopped, cloudInit: { ${cloudInit} }`);
    const image = document('Image', 'next', `url: "https://example.com/disk.raw", sha256: ${'a'.repeat(64)}`);
    const listRemoved = async (name: string, cloudInit: string) => {
      const { out } = await quorate('apply --diff -f -', { input: image + vm(name, 'next', cloudInit) });
      expect(out).toContain(`! replace VM ${name}`);
      expect(out).not.toContain('hunter');
      return [...out.matchAll(/cloudInit\.(\w+): \(secret value\) -> \(removed\)/g)].map(([, field]) => field);
    };
    const login = `password: hunter4, sshKeys: ["${SSH_KEY}"]`;
    const files = 'userData: "#!/bin/sh", networkConfig: "{ version: 2, ethernets: { eth0: { dhcp4: true } } }"';
    const vms = vm('full', 'tiny', `${login}, ${files}`) + vm('plain', 'tiny', 'user: ada');
    await outputOf('apply -f - --wait', vms);

    expect(await listRemoved('full', '')).toEqual(['password', 'sshKeys', 'userData', 'networkConfig']);
    expect(await listRemoved('full', login)).toEqual(['userData', 'networkConfig']);
    expect(await listRemoved('full', `${login}, ${files}`)).toEqual([]);
    expect(await listRemoved('plain', '')).toEqual([]);
    await outputOf('delete -f - --yes --wait', vms);
  });

  it.skipIf(installedQemu === null)('manages storage pools and the labels of nodes', EXTENDED, async () => {
    await vi.waitFor(async () => expect(await outputOf('node ls')).toMatch(/n1 +ready/), { timeout: 30_000 });
    const path = join(quorated.directory, 'pool');
    const labels = 'labels: { rack: a }';
    const input =
      document('StoragePool', `fast, ${labels}`, `path: ${path}, nodes: [n1]`) + document('Node', `n1, ${labels}`, '');
    // Only the node can find out that the directory is missing.
    expect((await quorate('apply -f -', { input })).err).toMatch(/<stdin>:2:1: .*not all changes were applied/s);
    await mkdir(path);
    expect(await outputOf('apply -f - --set storage', input)).toContain('Done: 1 created, 1 unchanged.');
    expect(await outputOf('export --set storage')).toBe(await outputOf('export pool fast'));
    for (const get of [
      'export',
      'storage get fast',
      'storage get local',
      'export node n1',
      'network get default',
      'image get tiny',
      'project get default',
    ])
      await outputOf('apply --diff -f -', await outputOf(`${get} -o yaml`));
    expect((await quorate('apply --diff -f -', { input: input.replace(path, '/srv') })).err).toContain(
      'spec.path is immutable',
    );
    expect(await outputOf('delete -f - --yes', input)).toContain('Done: 1 deleted, 1 unchanged.');
  });
});
