import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeHistory } from '@quorate/daemon/api/testing/fake-history';
import { clusterStatus, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';

const connect = async () => {
  const history = fakeHistory(clusterStatus, fakeVms(true));
  const { url, close } = await servePublic({ fake: fakeServices({ history }) });
  onTestFinished(close);
  const quorate = (line: string) =>
    runCommand([...line.split(' '), '--endpoint', url], { env: { QUORATE_TOKEN: OPERATOR_TOKEN } });
  return { history, quorate };
};

it('shows the last value, the average, the maximum and the gaps of each metric', async () => {
  const { history, quorate } = await connect();
  const series = { cpuPercent: { average: [10, null, 30], maximum: [95, null, 40] } };
  const output = { offReason: null, from: '2026-11-21T02:00:00.000Z', stepSeconds: 60, count: 3, series, hosts: [] };
  const read = vi.spyOn(history, 'vm').mockResolvedValue(output);
  const { out } = await quorate('vm show --history web1 --span 3m --until 2026-11-21T02:03Z');
  expect(read.mock.calls[0]?.[0]).toEqual({ name: 'web1', span: 180_000, until: '2026-11-21T02:03Z', points: 30 });
  expect(out).toMatch(/^CPU usage +30\.0% +20\.0% +95\.0% +▃·█$/m);
  expect(out).toMatch(/^Memory used +- +- +-$/m);

  read.mockResolvedValue({ ...output, series: {}, offReason: 'The metrics history is off.' });
  expect((await quorate('vm show --history web1')).out).toBe('The metrics history is off.\n');
});

it('shows the history of hosts and pools, and the busiest VMs of a node', async () => {
  const { quorate } = await connect();
  expect((await quorate('host history quorate-0 --span 365d')).out).toMatch(/^I\/O wait +[\d.]+%/m);
  expect((await quorate('storage show --history local --node quorate-0')).out).toMatch(/^Capacity +200/m);
  expect((await quorate('host history --by-vm quorate-0 --span 1h --by diskLatencyMs')).out).toMatch(
    /^db1 +1\.2 ms +2\.4 ms +1h$/m,
  );
  expect(await quorate('host history --by-vm quorate-0 --by nothing')).toMatchObject({
    out: '',
    err: expect.stringContaining('cpuCores'),
  });
});
