import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { planJoinConfig } from './join-config';

it.each([true, false])('sets node.enabled to %s on a host that is configured to run VMs', async (vms) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-join-config-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const config = join(dir, 'quorate.yaml');
  await writeFile(config, `data_dir: ${dir}\nnode:\n  enabled: true\n`);
  const caFingerprint = `sha256:${'c1'.repeat(32)}`;
  const ticket = { urls: ['https://192.0.2.1:8443'], caFingerprint, token: null, tokenFile: null };
  const plan = await planJoinConfig({ config, name: 'rack-1', wait: '1m', restart: true, vms }, ticket);
  expect(plan.config.node.enabled).toBe(vms);
});
