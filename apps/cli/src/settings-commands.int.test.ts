// Tests `quorate settings` against a replica whose configuration file overrides `node.heartbeat`.

import { expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const replica = useSimulatedReplica({ settings: { node: { heartbeat: '2s' } } });
const settings = (args: string, input = '') => replica.run(`settings ${args}`, { input });

it('sets, lists and unsets settings, and names the file that overrides one', async () => {
  expect((await settings('set node.lease=1m node.heartbeat=3s')).out).toBe(
    'Saved node.lease, node.heartbeat.\nWarning: node.heartbeat is overridden on host-0: 2s (/etc/quorate/quorate.yaml:1).\n',
  );
  expect((await settings('list')).out).toMatch(/node\.lease +1m +cluster +-\nnode\.heartbeat +3s +cluster +host-0: 2s/);
  await settings('unset node.lease');
  expect((await settings('list --all')).out).toMatch(/node\.lease +30s +default/);
});

it('accepts a secret only from standard input, and never prints it', async () => {
  const secret = 'a secret of sufficient length';
  expect((await settings('set workers.http_secret=visible-to-others')).err).toContain('--stdin workers.http_secret');
  await settings('set --stdin workers.http_secret', `${secret}\n`);
  expect((await settings('list')).out).toMatch(/workers\.http_secret +\(hidden\)/);
});

it('explains an unknown key and an invalid value', async () => {
  expect((await settings('set node.leas=1m')).err).toContain('did you mean node.lease?');
  expect((await settings('set node.lease=1s')).err).toContain('node.lease must be a whole number of seconds');
});
