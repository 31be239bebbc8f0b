/** Runs the loop and the planner for whole days, on three hosts with eight CPUs and four VMs each. */
import { createHash } from 'node:crypto';
import type { BalancingMode } from '@quorate/core/api/placement';
import { average, type HostSample, summarizeUsage } from '@quorate/core/placement/measured-load';
import { planRebalance } from '@quorate/core/placement/rebalance';
import { buildCluster, buildNode, buildVm } from '@quorate/core/placement/testing/placement-cluster';
import { expect, it } from 'vitest';
import { createRounds, type Migration } from './rounds';

const { signal } = new AbortController();
const CPUS = 8;
const nodes = ['n0', 'n1', 'n2'].map((name) => buildNode(name, { cpus: CPUS }));

/** Returns a reproducible number from 0 to 1. */
const draw = (...key: number[]): number => createHash('sha256').update(key.join()).digest().readUInt32BE() / 2 ** 32;

const runDay = async (
  getDemand: (vm: number, minute: number) => number,
  getMode: (minute: number) => BalancingMode = () => 'automatic',
) => {
  const vms = Array.from({ length: 12 }, (_, index) => ({ index, node: `n${index % 3}`, cpus: [] as number[] }));
  const listOn = (name: string) => vms.filter(({ node }) => node === name);
  const samples = new Map(nodes.map(({ name }) => [name, [] as HostSample[]]));
  const result = { moves: [] as number[], suggestions: [] as number[], overloadedMinutes: 0 };
  let minute = 0;
  const plan = async (): Promise<Migration[]> => {
    const placed = nodes.map(({ name }) => [name, listOn(name).map(({ index }) => buildVm(`${index}`))]);
    const measured = {
      nodes: new Map([...samples].map(([name, all]) => [name, summarizeUsage(all.slice(-5))])),
      getBusyCpus: (name: string) => average(vms[Number(name)]?.cpus.slice(-5) ?? []),
    };
    const options = { maxMigrations: 5, measured, haVms: [], findBlocker: () => null };
    return planRebalance(buildCluster(nodes, Object.fromEntries(placed)), options).migrations;
  };
  const run = createRounds({
    getMode: () => getMode(minute),
    plan,
    start: async ({ name, to }) => {
      Object.assign(vms[Number(name)] ?? {}, { node: to });
      result.moves.push(minute);
    },
    suggest: (migrations) => void (migrations.length > 0 && result.suggestions.push(minute)),
  });
  for (minute = 1; minute <= 24 * 60; minute += 1) {
    for (const [name, all] of samples) {
      const demand = listOn(name).reduce((sum, { index }) => sum + getDemand(index, minute), 0);
      const granted = Math.min(1, CPUS / demand);
      for (const { index, cpus } of listOn(name)) cpus.push(granted * getDemand(index, minute));
      all.push({ cpuPercent: (100 * granted * demand) / CPUS, cpuWaitPercent: 100 * (1 - granted) });
      if (granted < 0.9) result.overloadedMinutes += 1;
    }
    await run(signal);
  }
  return result;
};

/** Three of the VMs that start on n0 are busy. */
const uneven = (vm: number): number => ([0, 3, 6].includes(vm) ? 3.5 : 0.1);

it.each([1, 2, 3])('migrates nothing during a day of noisy but even load, with seed %i', async (seed) => {
  // The load follows the time of day, changes every minute, and has bursts of three minutes.
  const { moves, overloadedMinutes } = await runDay((vm, minute) => {
    const burst = draw(seed, vm, Math.floor(minute / 3), 0) < 0.1 ? 4 : 0;
    return (1 + 2 * Math.sin((Math.PI * minute) / 1_440)) * draw(seed, vm, minute) + burst;
  });
  expect(overloadedMinutes).toBeGreaterThan(200);
  expect(moves).toEqual([]);
});

it('relieves a host after ten minutes, and then comes to rest', async () => {
  const { moves, overloadedMinutes } = await runDay(uneven);
  expect([moves[0], overloadedMinutes]).toEqual([10, 10]);
  expect(moves.at(-1)).toBeLessThan(30);
});

it('observes the load again after an incident', async () => {
  expect((await runDay(uneven, (minute) => (minute === 9 ? 'off' : 'automatic'))).moves[0]).toBe(19);
});

it('only reports the migrations in the mode suggest', async () => {
  const { moves, suggestions } = await runDay(uneven, () => 'suggest');
  expect([moves, suggestions[0]]).toEqual([[], 10]);
});
