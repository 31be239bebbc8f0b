/** Tests the metrics history of a real replica that is also a node. */
import { HistoryOutputSchema, HostLoadOutputSchema } from '@quorate/core/api/history';
import { expect, it, onTestFinished } from 'vitest';
import { createLocalReplica } from './testing/local-replica';

const POLL = { timeout: 90_000, interval: 500 };

it('reports the load of its host while the history is off', async () => {
  const replica = await createLocalReplica('127.0.65.1', 'n0');
  onTestFinished(replica.remove);
  await replica.serve({ history: { enabled: false } });
  const readLoad = async () => HostLoadOutputSchema.parse(await replica.call('query', 'history.hostLoad')).hosts;
  await expect.poll(readLoad, POLL).toMatchObject([{ name: 'n0', metrics: { cpuPercent: expect.any(Number) } }]);
  expect(await replica.call('query', 'history.host', { name: 'n0' })).toMatchObject({
    offReason: expect.stringContaining('history is off'),
    series: {},
  });
  await expect(replica.call('query', 'history.host', { name: 'other' })).rejects.toThrow('no host is named other');
}, 120_000);

it('keeps the history of its host, its pool and itself over a restart', {
  tags: ['extended'],
  timeout: 240_000,
}, async () => {
  const replica = await createLocalReplica('127.0.65.2', 'n0');
  onTestFinished(replica.remove);
  const run = await replica.serve({ node: { enabled: true, accel: 'tcg' } });
  const readPeak = async (kind: string, name: string, id: string) => {
    const { series } = HistoryOutputSchema.parse(await replica.call('query', `history.${kind}`, { name, span: '1h' }));
    return Math.max(...(series[id]?.maximum ?? []).map(Number));
  };
  await expect.poll(() => readPeak('pool', 'local', 'totalBytes'), POLL).toBeGreaterThan(0);
  await expect.poll(() => readPeak('host', 'n0', 'memoryUsedBytes'), POLL).toBeGreaterThan(0);
  const readTrends = async () => JSON.stringify(await replica.call('query', 'diagnostics.trends', { span: '1h' }));
  await expect.poll(readTrends, POLL).toMatch(/"memoryFreeBytes":\[(?:null,)*[1-9]/);
  await run.stop();
  await replica.serve();
  expect(await readPeak('host', 'n0', 'memoryUsedBytes')).toBeGreaterThan(0);
});
