import { HOST_METRICS } from '@quorate/core/api/history-metrics';
import { expect, it } from 'vitest';
import { getHostMetrics, readHostCounters } from './host-metrics';

const createFiles = (n: number): Record<string, string> => ({
  stat: `cpu  ${50 * n} 0 ${10 * n} ${35 * n} ${5 * n} 0 0 0 ${40 * n} 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n`,
  'pressure/cpu': `some avg10=0.00 avg60=0.00 avg300=0.00 total=${2_500_000 * n}\nfull avg10=0.00 total=0\n`,
  diskstats: ['sda', 'sda1', 'dm-0']
    .map((name) => `   8   0 ${name} ${10 * n} 0 ${20 * n} ${30 * n} ${30 * n} 0 ${40 * n} ${50 * n} 0 0 0\n`)
    .join(''),
  'net/dev': ['lo', 'eth0', 'qt1']
    .map((name) => `  ${name}:${100 * n} 1 0 0 0 0 0 0 ${200 * n} 1 0 0 0 0 0 0\n`)
    .join(''),
});
const measure = (getFiles: typeof createFiles) => {
  const read = (n: number) => readHostCounters(10_000 * n, (path) => getFiles(n)[path] ?? '');
  const values = getHostMetrics(read(1), read(2));
  return Object.fromEntries(HOST_METRICS.map(({ id }, index) => [id, values[index]]));
};

it('counts guests, partitions and virtual interfaces only once', () => {
  expect(measure(createFiles)).toMatchObject({
    cpuPercent: 60,
    cpuWaitPercent: 25,
    ioWaitPercent: 5,
    diskReadBytesPerSecond: 1_024,
    diskWriteBytesPerSecond: 2_048,
    diskLatencyMs: 2,
    networkReceiveBytesPerSecond: 10,
    networkSendBytesPerSecond: 20,
  });
});

it('reports what the kernel does not provide as unknown instead of 0', () => {
  const measured = Object.entries(measure(() => ({}))).filter(([, value]) => value !== null);
  expect(measured.map(([id]) => id)).toEqual(['memoryUsedBytes', 'memoryTotalBytes']);
});
