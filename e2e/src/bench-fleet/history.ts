/** Measures the metrics history: the CPU time of collecting it, the size of a year, and the time to read a year. */

import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { HistoryOutputSchema } from '@quorate/core/api/history';
import { vmKind } from '@quorate/core/api/vms';
import { TIERS } from '@quorate/core/history/grid';
import { MINUTE_MS } from '@quorate/core/units';
import { log } from '../bench-jobs/report';
import { type Fleet, type FleetSize, step, withFleet } from './fleet';
import { measureCpu } from './measurements';
import type { Report } from './results';

const MEASURED_MINUTES = 3;
const FILLED_VMS = 20;
const READS = 200;
const TARGETS = { addedCpuPercent: 20, kibPerVm: 1_024, yearToHour: 2 };

/**
 * Returns the CPU time of the idle replicas per second, and the number of VMs that lost their lease. The first minute
 * is skipped, because it has no history yet.
 */
const measureIdle = async (fleet: Fleet) => {
  await sleep(MINUTE_MS);
  const { cpuMs, wallMs } = await measureCpu(fleet, () => sleep(MEASURED_MINUTES * MINUTE_MS));
  const ms = (1_000 * cpuMs) / wallMs;
  const runningVms = fleet.nodes.flatMap((node) => node.listRunning()).length;
  const stoppedVms = fleet.nodes.reduce((sum, { counters }) => sum + counters.selfFencedVms, 0);
  // The result stays available if a later step fails.
  log(`  ${ms.toFixed(1)} ms of CPU time per idle second, ${runningVms} VMs running, ${stoppedVms} stopped`);
  return { ms, stoppedVms };
};

/** Copies a row of some VMs to every step of a year, directly in the first replica's file. Returns the bytes per VM. */
const fillYear = ({ cluster }: Fleet, ids: readonly string[]): number => {
  const database = new DatabaseSync(path.join(cluster.replica(0).dataDir, 'history', 'metrics-v1.db'));
  const getBytes = () =>
    Number(
      database.prepare('SELECT page_count * page_size AS value FROM pragma_page_count, pragma_page_size').get()?.value,
    );
  const isFilled = `subject IN (${ids.map((id) => `'${id}'`).join()})`;
  const nowMinute = Math.floor(Date.now() / MINUTE_MS);
  database.exec('PRAGMA busy_timeout = 10000; BEGIN IMMEDIATE');
  const bytesBefore = getBytes();
  database.exec(`UPDATE series SET firstDay = 0 WHERE ${isFilled};
    CREATE TEMP TABLE samples AS SELECT id, summary FROM points JOIN series ON id = series WHERE ${isFilled} GROUP BY id`);
  for (const { stepMinutes: tier, keptMinutes } of TIERS)
    for (let start = Math.ceil((nowMinute - keptMinutes) / tier) * tier; start < nowMinute; start += tier)
      database.exec(`INSERT OR IGNORE INTO points SELECT ${tier}, ${start}, id, ${tier}, summary FROM samples;
        INSERT OR IGNORE INTO steps VALUES (${tier}, ${start}, ${tier * ids.length})`);
  const addedBytes = getBytes() - bytesBefore;
  database.exec('COMMIT');
  database.close();
  return addedBytes / ids.length;
};

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;

const measureReads = async (fleet: Fleet) => {
  const { items } = vmKind.listSchema.parse(await fleet.api('GET', `/v1/vms?limit=${FILLED_VMS}`));
  const bytesPerVm = fillYear(
    fleet,
    items.map(({ metadata }) => metadata.id),
  );
  const timeRead = async (round: number, span: string): Promise<number> => {
    const name = items[round % items.length]?.metadata.fullName;
    const startedAtMs = performance.now();
    const response = await fleet.api('GET', `/v1/vms/${name}/history?span=${span}`);
    const durationMs = performance.now() - startedAtMs;
    const values = HistoryOutputSchema.parse(response).series.cpuPercent?.average ?? [];
    if (values.filter((value) => value !== null).length < 55) throw new Error(`the last ${span} of ${name} has gaps`);
    return durationMs;
  };
  const hours: number[] = [];
  const years: number[] = [];
  for (let round = 0; round < READS; round += 1) {
    hours.push(await timeRead(round, '1h'));
    years.push(await timeRead(round, '365d'));
  }
  return { kibPerVm: bytesPerVm / 1_024, hourMs: median(hours), yearMs: median(years) };
};

/** Runs the same fleet without and with the history. */
export const measureHistory = async (size: FleetSize & { readonly replicas: number }): Promise<Report> => {
  const options = { ...size, extraVms: 0, hasNetworks: true };
  const off = await withFleet({ ...options, config: { history: { enabled: false } } }, (fleet) =>
    step('measured without the history', () => measureIdle(fleet)),
  );
  const { on, kibPerVm, hourMs, yearMs } = await withFleet(options, async (fleet) => ({
    on: await step('measured with the history', () => measureIdle(fleet)),
    ...(await step('history read', () => measureReads(fleet))),
  }));
  const rows = [
    {
      label: `CPU time that collecting adds, in % (${off.ms.toFixed(0)} ms and ${on.ms.toFixed(0)} ms per idle second)`,
      value: 100 * (on.ms / off.ms - 1),
      target: TARGETS.addedCpuPercent,
    },
    // A fleet that restarts VMs is not idle, so its CPU time cannot be compared.
    { label: 'Healthy VMs stopped in both runs', value: off.stoppedVms + on.stoppedVms, target: 0 },
    { label: "Size of one VM's year, in KiB", value: kibPerVm, target: TARGETS.kibPerVm },
    {
      label: `Time to read a year, relative to an hour (${yearMs.toFixed(1)} ms and ${hourMs.toFixed(1)} ms)`,
      value: yearMs / hourMs,
      target: TARGETS.yearToHour,
    },
  ];
  const lines = rows.map(
    ({ label, value, target }) =>
      `| ${label} | ${value.toFixed(1)} | At most ${target} | ${value <= target ? 'yes' : 'no'} |\n`,
  );
  return {
    table: `| ${size.nodes} nodes with ${size.vmsPerNode} VMs each | Result | Target | Met |\n|---|--:|---|---|\n${lines.join('')}`,
    areTargetsMet: rows.every(({ value, target }) => value <= target),
  };
};
