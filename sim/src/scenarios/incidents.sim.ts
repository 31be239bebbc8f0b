/** One outage is one incident. Random runs inject the same faults on other hosts and for other times. */
import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { expectOneIncident } from '../cluster/incidents';
import { cutPower } from '../faults';
import { MINUTE, SECOND, scenario } from '../scenario';
import { type SingleFaultName, startSingleFaults } from '../workloads/single-faults';

const CASES: readonly (readonly SingleFaultName[])[] = [
  ['a dead host', 'a stopped agent'],
  ['a stopped control plane', 'a power cut of all hosts'],
  ['an outage of all switches', 'a management network that fails four times'],
];

for (const names of CASES)
  scenario(`beside an unrelated problem, ${names.join(' and ')} each leave one incident`, async () => {
    const { cluster, strike } = await startSingleFaults({ hasOtherProblem: true });
    for (const name of names) await strike(name, { host: cluster.leader ?? cluster.host(0), forMs: 70 * SECOND });
  });

scenario('a single host that was off leaves one incident, with its start, its end and its effect', async () => {
  const cluster = await startCluster({ replicas: 1 });
  const fault = { inject: () => cutPower(cluster.host(0)), forMs: 10 * MINUTE };
  const incident = await expectOneIncident(cluster, fault, {
    title: /^The control plane was down, because host-0 was off/,
  });
  assert.match(incident.effect, /^For 10 min, the API accepted no changes/);
});
