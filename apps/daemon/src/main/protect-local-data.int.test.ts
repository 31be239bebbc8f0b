import { afterAll, beforeAll, expect, it } from 'vitest';
import { resolvePaths } from '../config/paths';
import { requireReplaceableData } from './protect-local-data';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

let host: LocalReplica;
let run: Run;
beforeAll(async () => {
  host = await createLocalReplica('127.0.213.9', 'single');
  run = await host.serve();
});
afterAll(() => host.remove());

const checkWith = (force: boolean) => requireReplaceableData(resolvePaths(host.config()), { force }).catch(String);
const check = () => checkWith(false);

it('lets a new host join, but not a single host with data, whether its daemon runs or not', async () => {
  await host.call('mutation', 'access.init', { userName: 'ada', password: 'seven quiet harbors at noon' });
  // The host reports its backup directory shortly after it has started.
  await expect.poll(() => host.call('mutation', 'backups.create', {})).toBeDefined();
  await host.call('mutation', 'kv.put', { key: 'deleted', value: '1' });
  await expect.poll(check).toMatch(/which has keys$/);
  await host.call('mutation', 'kv.delete', { key: 'deleted' });
  await expect.poll(check).toBeUndefined();

  await host.call('mutation', 'jobs.enqueue', { kind: 'mail.send' });
  await host.call('mutation', 'access.users.create', { userName: 'grace', role: 'viewer' });
  await run.stop();
  expect(await check()).toMatch(/only control plane host .* which has jobs, several users$/);
  expect(await checkWith(true)).toBeUndefined();
});
