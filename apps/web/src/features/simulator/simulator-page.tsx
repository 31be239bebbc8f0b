'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { RotateCcw } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { TopologyDrawing } from '../../components/topology/topology-drawing';
import { replaceQuery } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Panel } from '../../ui/panel';
import { drawSimulation } from './draw-simulation';
import { GrowthPanel } from './growth-panel';
import { PredictionTable } from './prediction-table';
import { listPresets } from './presets';
import {
  type ChangeScenario,
  EMPTY_SCENARIO,
  formatScenario,
  parseScenario,
  simulateScenario,
  toggleDown,
  toggleLink,
} from './scenario';
import { SimulatorSwitches } from './simulator-switches';
import { SimulatorVerdict } from './simulator-verdict';
import { VmOutcomesPanel } from './vm-outcomes-panel';

/**
 * The failure simulator, which shows what would happen if replicas or network links failed, without changing the
 * cluster. The scenario is stored in the URL so that it can be shared.
 */
export const SimulatorPage = ({ status }: { readonly status: ClusterStatus }) => {
  const query = useSearchParams();
  const scenario = parseScenario(query);
  const simulated = simulateScenario(status, scenario);
  const isDownNow = (id: string): boolean => simulated.members.some((member) => member.id === id && !member.up);
  const queryString = formatScenario(scenario);
  const presets = listPresets(status);
  return (
    <>
      <SimulatorVerdict simulated={simulated} isChanged={queryString !== ''} />
      <div role="group" aria-label="Preset scenarios" className="flex flex-wrap items-center gap-2">
        {presets.map((preset) => (
          <Button
            key={preset.label}
            size="small"
            title={preset.note}
            onClick={() => updateScenario(() => ({ ...preset.scenario, added: 0 }))}
          >
            {preset.label}
          </Button>
        ))}
        <Button
          size="small"
          variant="quiet"
          icon={RotateCcw}
          disabledReason={queryString === '' ? 'There are no changes.' : null}
          onClick={() => updateScenario(() => EMPTY_SCENARIO)}
        >
          Reset
        </Button>
      </div>
      <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_20rem] wide:grid-cols-[minmax(0,1fr)_26rem]">
        <div className="flex min-w-0 flex-col gap-4">
          <Panel
            title="Simulated cluster"
            note="Click a replica or a network link to simulate its failure."
            actions={
              typeof location === 'undefined' ? undefined : (
                <CopyButton
                  text={`${location.origin}${location.pathname}${queryString === '' ? '' : `?${queryString}`}`}
                  description="link to this simulation"
                />
              )
            }
          >
            <TopologyDrawing
              {...drawSimulation(simulated, scenario)}
              label={null}
              onNode={(id) => !isDownNow(id) && updateScenario((current) => toggleDown(current, id))}
              onLink={(from, to) =>
                !simulated.cutNow.some((pair) => pair.includes(from) && pair.includes(to)) &&
                updateScenario((current) => toggleLink(current, [from, to]))
              }
            />
          </Panel>
          <PredictionTable simulated={simulated} />
          <VmOutcomesPanel simulated={simulated} scenario={scenario} />
        </div>
        <div className="flex min-w-0 flex-col gap-4 md:grid md:grid-cols-2 md:items-start xl:flex xl:items-stretch">
          <Panel title="Simulated failures">
            <SimulatorSwitches simulated={simulated} scenario={scenario} onChange={updateScenario} />
          </Panel>
          <GrowthPanel status={status} scenario={scenario} onChange={updateScenario} />
        </div>
      </div>
    </>
  );
};

/**
 * Updates the scenario in the URL. It reads `location` directly, because after two quick clicks the URL is newer than
 * the rendered page.
 */
const updateScenario: ChangeScenario = (edit) =>
  replaceQuery(formatScenario(edit(parseScenario(new URLSearchParams(location.search)))));
