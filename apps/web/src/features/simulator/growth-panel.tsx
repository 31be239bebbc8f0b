import type { ClusterStatus } from '@quorate/core/api/cluster';
import { capitalize, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { type ChangeScenario, EMPTY_SCENARIO, MAX_VOTERS, type Scenario, simulateScenario } from './scenario';

type GrowthPanelProps = {
  readonly status: ClusterStatus;
  readonly scenario: Scenario;
  readonly onChange: ChangeScenario;
};

/**
 * Shows the failure tolerance with the current voters and with up to four more, and lets the user simulate each size.
 */
export const GrowthPanel = ({ status, scenario, onChange }: GrowthPanelProps) => {
  const { voters } = status.quorum;
  const counts = Array.from({ length: Math.max(0, Math.min(4, MAX_VOTERS - voters)) + 1 }, (_, added) => added);
  return (
    <Panel title="Simulate adding replicas" flush>
      {counts.length === 1 && (
        <p className="p-4 text-soft">
          {formatPlural(voters, 'voter')} is the maximum that etcd recommends. Additional voters slow down writes.
        </p>
      )}
      {counts.length > 1 && (
        <ul aria-label="Cluster sizes" className="divide-y divide-line">
          {counts.map((added) => {
            const { report } = simulateScenario(status, { ...EMPTY_SCENARIO, added }).projected;
            const isSelected = scenario.added === added;
            return (
              <li
                key={added}
                className={`flex items-center justify-between gap-3 px-4 py-2.5 ${isSelected ? 'bg-accent-soft' : ''}`}
              >
                <div className="min-w-0">
                  <p className="font-medium">
                    {formatPlural(voters + added, 'voter')}
                    {added === 0 && <span className="font-normal text-faint"> (current)</span>}
                  </p>
                  <p className="text-xs text-soft">
                    {capitalize(report.summary)}
                    {report.voters % 2 === 0 && `, the same as ${formatPlural(report.voters - 1, 'voter')}`}
                  </p>
                </div>
                <Button
                  size="small"
                  aria-label={`${isSelected ? 'Selected:' : 'Simulate'} ${formatPlural(voters + added, 'voter')}`}
                  aria-pressed={isSelected}
                  onClick={() => onChange((current) => ({ ...current, added }))}
                >
                  {isSelected ? 'Selected' : 'Simulate'}
                </Button>
              </li>
            );
          })}
        </ul>
      )}
    </Panel>
  );
};
