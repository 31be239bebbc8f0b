'use client';

import { useQuery } from '@tanstack/react-query';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Scenario, SimulationResult } from './scenario';

const MAX_LISTED_VMS = 100;

type VmOutcomesPanelProps = { readonly simulated: SimulationResult; readonly scenario: Scenario };

/** Shows which VMs would stop if the hosts of the failed replicas were down, and where the HA VMs would restart. */
export const VmOutcomesPanel = ({ simulated, scenario }: VmOutcomesPanelProps) => {
  const trpc = useTRPC();
  const replicas = simulated.members.flatMap(({ id, name }) => (scenario.down.includes(id) ? [name] : []));
  const getName = (id: string): string => simulated.members.find((member) => member.id === id)?.name ?? '';
  const links = [...simulated.cutNow, ...scenario.cut].map(([from, to]) => ({ from: getName(from), to: getName(to) }));
  const isQuorumLost = !simulated.projected.report.hasQuorum;
  // The VMs cannot be read while the real cluster has no quorum.
  const enabled =
    simulated.current.report.hasQuorum && (replicas.length > 0 || scenario.cut.length > 0 || isQuorumLost);
  const query = useQuery(trpc.vms.simulateFailure.queryOptions({ replicas, links, isQuorumLost }, { enabled }));
  const vms = query.data?.vms ?? [];
  if (!enabled || (vms.length === 0 && query.error === null)) return null;
  const haVms = vms.filter(({ ha }) => ha);
  const restartCount = haVms.filter(({ restartsOn }) => restartsOn !== null).length;
  const note = `VMs that would stop: ${vms.length}. HA VMs that would restart: ${restartCount} of ${haVms.length}.`;
  return (
    <Panel title="Effect on VMs" note={query.data && note} flush>
      <ListState query={query} subject="The affected VMs" isEmpty={vms.length === 0}>
        <ul aria-label="Affected VMs" className="divide-y divide-line">
          {vms.slice(0, MAX_LISTED_VMS).map(({ name, node, restartsOn, problem }) => (
            <li key={name} aria-label={name} className="flex flex-wrap items-center gap-x-3 gap-y-1 px-4 py-3">
              <span className="font-semibold">{name}</span>
              <span className="text-faint">on {node}</span>
              <StatusLabel tone={restartsOn === null ? 'critical' : 'warning'}>
                {restartsOn === null ? 'Stays stopped' : `Restarts on ${restartsOn}`}
              </StatusLabel>
              {restartsOn === null && <span className="text-faint">{problem ?? 'high availability is disabled'}</span>}
            </li>
          ))}
          {vms.length > MAX_LISTED_VMS && (
            <li className="px-4 py-3 text-faint">
              To list all {vms.length} VMs, run <code>quorate cluster simulate</code>.
            </li>
          )}
        </ul>
      </ListState>
    </Panel>
  );
};
