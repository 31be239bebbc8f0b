/** Measures the load of the whole host from the counters of Linux. Reading them does not access a disk. */
import { existsSync } from 'node:fs';
import { freemem, totalmem } from 'node:os';
import { HOST_METRICS, type HostMetricId } from '@quorate/core/api/history-metrics';
import { readKernelFile } from '@quorate/kit/kernel-file';
import { getIncrease, getRatio, type MetricValues } from '@quorate/kit/metric-summary';

/** Returns the text of a file in /proc, or "" if the system does not provide it. */
type ReadProcFile = (path: string) => string;
type HostCounters = ReturnType<typeof readHostCounters>;

/** Partitions, RAID arrays and logical volumes are omitted, because their I/O is also counted on the disks below. */
const PHYSICAL_DISK = /^(?:(?:sd|vd|xvd)[a-z]+|nvme\d+n\d+|mmcblk\d+)$/;
/** In a container, the external interface has no device. */
const ETHERNET_NAME = /^eth\d+$/;
const SECTOR_BYTES = 512;

const readProcFile: ReadProcFile = (path) => readKernelFile(`/proc/${path}`);

/** Returns the sum of the columns over all rows, or undefined if there are no rows. */
const sumColumns = (rows: readonly (readonly string[])[], ...columns: number[]): number | undefined =>
  rows.length === 0
    ? undefined
    : rows.reduce((sum, row) => columns.reduce((rowSum, column) => rowSum + Number(row[column] ?? 0), sum), 0);

const toRows = (text: string): string[][] => text.split('\n').map((line) => line.trim().split(/[\s:]+/));

/** Reads the totals since boot. The columns are those of proc_stat(5), proc_pid_net(5) and the kernel's iostats.rst. */
export const readHostCounters = (atMs: number, read = readProcFile) => {
  const cpu = toRows(read('stat').split('\n', 1).join('')).filter(([name]) => name === 'cpu');
  const disks = toRows(read('diskstats')).filter(([, , name = '']) => PHYSICAL_DISK.test(name));
  const interfaces = toRows(read('net/dev')).filter(
    ([name = '']) => ETHERNET_NAME.test(name) || (name !== '' && existsSync(`/sys/class/net/${name}/device`)),
  );
  const pressure = /^some .*total=(\d+)/.exec(read('pressure/cpu'))?.[1];
  return {
    atMs,
    // The time of guests is already part of the user time.
    allTicks: sumColumns(cpu, 1, 2, 3, 4, 5, 6, 7, 8),
    busyTicks: sumColumns(cpu, 1, 2, 3, 6, 7, 8),
    ioWaitTicks: sumColumns(cpu, 5),
    cpuWaitMs: pressure === undefined ? undefined : Number(pressure) / 1_000,
    readSectors: sumColumns(disks, 5),
    writtenSectors: sumColumns(disks, 9),
    diskOperations: sumColumns(disks, 3, 7),
    diskMs: sumColumns(disks, 6, 10),
    receivedBytes: sumColumns(interfaces, 1),
    sentBytes: sumColumns(interfaces, 9),
  };
};

/** Returns the values of `HOST_METRICS` for the time between two readings. The memory is that of this moment. */
export const getHostMetrics = (before: HostCounters, after: HostCounters): MetricValues => {
  const increase = (counter: keyof HostCounters) => getIncrease(before[counter], after[counter]);
  const perSecond = (counter: keyof HostCounters, unit = 1) =>
    getRatio(increase(counter), increase('atMs'), unit * 1_000);
  const cpuWaitPercent = getRatio(increase('cpuWaitMs'), increase('atMs'), 100);
  const values: Record<HostMetricId, number | null> = {
    cpuPercent: getRatio(increase('busyTicks'), increase('allTicks'), 100),
    cpuWaitPercent: cpuWaitPercent && Math.min(100, cpuWaitPercent),
    ioWaitPercent: getRatio(increase('ioWaitTicks'), increase('allTicks'), 100),
    memoryUsedBytes: totalmem() - freemem(),
    memoryTotalBytes: totalmem(),
    diskReadBytesPerSecond: perSecond('readSectors', SECTOR_BYTES),
    diskWriteBytesPerSecond: perSecond('writtenSectors', SECTOR_BYTES),
    diskLatencyMs: getRatio(increase('diskMs'), increase('diskOperations')),
    networkReceiveBytesPerSecond: perSecond('receivedBytes'),
    networkSendBytesPerSecond: perSecond('sentBytes'),
  };
  return HOST_METRICS.map(({ id }) => values[id]);
};
