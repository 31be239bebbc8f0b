/** Tests the banner together with the script of its unit, which gets stand-ins for agetty and systemctl. */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createConsoleBanner } from './console-banner';

const UNIT = new URL('../../../../deploy/appliance/quorate-console.service', import.meta.url);
const SETUP = {
  status: null,
  urls: ['https://192.0.2.1:8080'],
  fingerprint: 'sha256:ab12',
  setupSecret: 'qrt_setup_x',
  membership: { clusterId: 'c1', name: 'rack-1', role: 'voter' },
};

const createRunDirectory = async () => {
  const run = await mkdtemp(join(tmpdir(), 'quorate-banner-'));
  onTestFinished(() => rm(run, { recursive: true }));
  await mkdir(join(run, 'quorate'));
  return { run, banner: createConsoleBanner(join(run, 'quorate')), file: join(run, 'quorate', 'console') };
};

it('shows the secret and the state of a join only until the setup is done', async () => {
  const { banner, file } = await createRunDirectory();
  await banner?.update({ ...SETUP, notice: 'Failed: \\e[2J\u001b[2J\nSetup secret:' });
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect((await readFile(file, 'utf8')).split('\n').slice(1)).toEqual([
    'Dashboard: https://192.0.2.1:8080',
    'SHA-256 fingerprint of the server certificate:',
    '  ab12',
    'Setup secret:',
    '  qrt_setup_x',
    'Status: Failed:  e[2J [2J Setup secret:',
    '',
    '',
  ]);
  await banner?.update({ setupSecret: null });
  expect(await readFile(file, 'utf8')).toMatch(/ {2}ab12\nCluster: c1\nThis host: rack-1 \(voter\)\n\n$/);
});

it('passes each change to agetty, and reports a failed service', { tags: ['extended'], timeout: 30_000 }, async () => {
  const { run, banner, file } = await createRunDirectory();
  await banner?.update(SETUP);
  await writeFile(join(run, 'agetty'), '#!/bin/sh\necho "$@" >> "$RUN/calls"\n', { mode: 0o700 });
  await writeFile(join(run, 'systemctl'), '#!/bin/sh\n', { mode: 0o700 });
  const lines = (await readFile(UNIT, 'utf8')).match(/(?<=^StandardInputText=).*/gm) ?? [];
  const shell = spawn('bash', ['-s'], { env: { RUN: run, PATH: `${run}:/usr/bin:/bin` } });
  onTestFinished(() => void shell.kill());
  shell.stdin.end(`${lines.join('\n').replaceAll('%%', '%').replaceAll('\\\\', '\\')}\n`);
  const read = (name: string) => () => readFile(join(run, name), 'utf8').catch(() => '');
  const wait = { timeout: 10_000 };
  await expect.poll(read('issue.d/quorate.issue'), wait).toBe(await readFile(file, 'utf8'));
  await rm(file);
  await expect.poll(read('issue.d/quorate.issue'), wait).toMatch(/^Quorate has failed to start\..*\n {2}journalctl/);
  await expect.poll(read('calls'), wait).toBe('--reload\n--reload\n');
});
