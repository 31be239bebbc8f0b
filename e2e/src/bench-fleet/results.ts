/** Compares the measurements of the fleet benchmark with their targets, and renders them as Markdown tables. */
import { formatMs } from '../bench/stats';
import { type FleetSize, LEASE_SECONDS } from './fleet';
import { MANIFEST_FLEET, MANIFEST_ROUNDS, type ManifestResult } from './manifests';
import { CONCURRENT_CREATIONS, type FleetResult, PAGE_SIZE, RENEWAL_SECONDS, SLOW_REPLICA } from './measurements';

export type MeasuredFleet = FleetSize & FleetResult;
export type Report = { readonly table: string; readonly areTargetsMet: boolean };
type Row = {
  readonly label: string;
  readonly format: (fleet: MeasuredFleet) => string;
  /** Returns the value of which the ratio between the fleets is shown. */
  readonly getValue?: (fleet: MeasuredFleet) => number;
  readonly target?: { readonly text: string; readonly isMet: (large: MeasuredFleet, ratio: number) => boolean };
};

const formatSeconds = (seconds: number | null): string =>
  seconds === null ? 'not finished' : `${seconds.toFixed(1)} s`;
const isWithin = (seconds: number | null, limit: number): boolean => seconds !== null && seconds <= limit;
const getRenewalsPerNode = ({ idle }: MeasuredFleet) => (idle.renewalsPerSecond * RENEWAL_SECONDS) / idle.nodes;
const cpuRow = (label: string, getValue: (fleet: MeasuredFleet) => number): Row => ({
  label: `CPU time of ${label}`,
  format: (fleet) => `${getValue(fleet).toFixed(1)} ms`,
  getValue,
});
/** A ratio that is not positive means that the idle load has hidden the measured CPU time. */
const atMostTimes = (limit: number): NonNullable<Row['target']> => ({
  text: `at most ${limit} ×`,
  isMet: (_, ratio) => ratio > 0 && ratio <= limit,
});

const ROWS: readonly Row[] = [
  { ...cpuRow(`listing a page of ${PAGE_SIZE} VMs`, ({ listCpuMs }) => listCpuMs), target: atMostTimes(2) },
  { ...cpuRow('creating a VM', ({ createCpuMs }) => createCpuMs), target: atMostTimes(1.5) },
  {
    label: 'Replica restart until every lease is renewed',
    format: ({ restart }) => formatSeconds(restart.leasesSeconds),
    target: { text: 'at most 10.4 s', isMet: ({ restart }) => isWithin(restart.leasesSeconds, 10.4) },
  },
  {
    label: 'Replica restart until all nodes are in sync',
    format: ({ restart }) => formatSeconds(restart.syncSeconds),
    target: { text: 'at most 30 s', isMet: ({ restart }) => isWithin(restart.syncSeconds, 30) },
  },
  {
    label: 'A changed security group is enforced on all nodes',
    format: ({ ruleSeconds }) => formatSeconds(ruleSeconds),
  },
  {
    label: 'Healthy VMs stopped during the whole run',
    format: ({ stoppedVms }) => String(stoppedVms),
    target: { text: 'none', isMet: ({ stoppedVms }) => stoppedVms === 0 },
  },
  {
    label: `Lease renewals per node in ${RENEWAL_SECONDS} s`,
    format: (fleet) =>
      `${getRenewalsPerNode(fleet).toFixed(1)} (${fleet.idle.renewalsPerSecond.toFixed(0)}/s in total)`,
    target: { text: 'one', isMet: (large) => Math.round(getRenewalsPerNode(large)) === 1 },
  },
  {
    label: "A lost node's HA VMs run again",
    format: ({ failover }) => `${formatSeconds(failover.seconds)} (${failover.vms} VMs)`,
    target: {
      text: `at most ${LEASE_SECONDS + 5} s (the lease plus 5 s)`,
      isMet: ({ failover }) => failover.vms > 0 && isWithin(failover.seconds, LEASE_SECONDS + 5),
    },
  },
  {
    label: `${CONCURRENT_CREATIONS} concurrent creations`,
    format: ({ creations: { errors, seconds, nodesOverCapacity } }) =>
      `${errors.length} failed, ${nodesOverCapacity} nodes over capacity, ${formatSeconds(seconds)}`,
    target: {
      text: 'all succeed, no node over capacity',
      isMet: ({ creations }) => creations.errors.length === 0 && creations.nodesOverCapacity === 0,
    },
  },
  {
    label: 'Peak resident memory of a daemon, without etcd',
    format: ({ memoryMib }) => `${memoryMib.toFixed(0)} MiB`,
    getValue: ({ memoryMib }) => memoryMib,
    target: { text: 'at most 400 MiB', isMet: ({ memoryMib }) => memoryMib <= 400 },
  },
  cpuRow('listing all nodes', ({ nodeListCpuMs }) => nodeListCpuMs),
  cpuRow('one idle second', ({ idle }) => idle.cpuShare * 1_000),
];

/** Describes a fleet, for example as "500 nodes, 10,000 VMs". */
export const formatSize = ({ nodes, vmsPerNode }: FleetSize): string =>
  `${nodes} nodes, ${(nodes * vmsPerNode).toLocaleString('en-US')} VMs`;

const formatVerdict = (isMet: boolean): string => (isMet ? 'met' : '**missed**');
const renderTable = (header: readonly string[], rows: readonly (readonly string[])[]): string =>
  [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');

/** Renders both fleets side by side. The targets apply to the large fleet. */
export const compareFleets = (small: MeasuredFleet, large: MeasuredFleet): Report => {
  const rows = ROWS.map(({ label, format, getValue, target }) => {
    const ratio = getValue === undefined ? Number.NaN : getValue(large) / getValue(small);
    const isMet = target?.isMet(large, ratio) ?? true;
    const ratioText = Number.isNaN(ratio) ? '' : `${ratio.toFixed(1)} ×`;
    const targetCells = target === undefined ? ['', ''] : [target.text, formatVerdict(isMet)];
    return { isMet, cells: [label, format(small), format(large), ratioText, ...targetCells] };
  });
  const header = ['Measurement', formatSize(small), formatSize(large), 'Ratio', 'Target', 'Status'];
  const cells = rows.map((row) => row.cells);
  return { table: renderTable(header, cells), areTargetsMet: rows.every(({ isMet }) => isMet) };
};

/** Renders the result of the run with a slow replica. */
export const reportSlowReplica = (size: FleetSize, stoppedVms: number): Report => {
  const { cpuShare, seconds } = SLOW_REPLICA;
  const label = `Healthy VMs stopped while one of three replicas has ${cpuShare} CPUs for ${seconds} s`;
  const cells = [label, String(stoppedVms), 'none', formatVerdict(stoppedVms === 0)];
  const table = renderTable(['Measurement', formatSize(size), 'Target', 'Status'], [cells]);
  return { table, areTargetsMet: stoppedVms === 0 };
};

/** Renders the times of the manifest benchmark as multiples of the time for listing the VMs. */
export const reportManifests = ({ medianMs, writtenKeys }: ManifestResult): Report => {
  const hasWrittenResources = writtenKeys.length > 0;
  const written = hasWrittenResources
    ? `${writtenKeys.length}, including ${writtenKeys.slice(0, 3).join(', ')}`
    : 'none';
  const isFastEnough = (ms: number) => ms <= 3 * medianMs.list;
  const timeCells = (args: string, ms: number) => [
    `\`quorate ${args}\``,
    formatMs(ms),
    `${(ms / medianMs.list).toFixed(2)} ×`,
  ];
  const applyRow = (args: string, ms: number) => [
    ...timeCells(args, ms),
    'at most 3 ×',
    formatVerdict(isFastEnough(ms)),
  ];
  const table = renderTable(
    [formatSize(MANIFEST_FLEET), `Median of ${MANIFEST_ROUNDS}`, 'Ratio', 'Target', 'Status'],
    [
      [...timeCells('vm list --all', medianMs.list), '', ''],
      applyRow('apply -f vms.yaml', medianMs.apply),
      applyRow('apply -f vms.yaml --wait', medianMs.applyAndWait),
      [...timeCells('--version', medianMs.startup), '', ''],
      ['Resources written', written, '', 'none', formatVerdict(!hasWrittenResources)],
    ],
  );
  return { table, areTargetsMet: [medianMs.apply, medianMs.applyAndWait].every(isFastEnough) && !hasWrittenResources };
};
