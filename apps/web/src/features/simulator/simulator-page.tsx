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
import { OutlookTable } from './outlook-table';
import { presetsOf } from './presets';
import {
  type ChangeScenario,
  formatScenario,
  NOTHING,
  parseScenario,
  simulateScenario,
  toggleDown,
  toggleLink,
} from './scenario';
import { SimulatorSwitches } from './simulator-switches';
import { SimulatorVerdict } from './simulator-verdict';

/** Turns replicas and links down in thought. The address holds what is turned down, so that it can be shown to somebody else. */
export const SimulatorPage = ({ status }: { readonly status: ClusterStatus }) => {
  const query = useSearchParams();
  const scenario = parseScenario(query);
  const simulated = simulateScenario(status, scenario);
  const isDownNow = (id: string): boolean => simulated.members.some((member) => member.id === id && !member.up);
  const text = formatScenario(scenario);
  const presets = presetsOf(status);
  return (
    <>
      <SimulatorVerdict simulated={simulated} isChanged={text !== ''} />
      <div role="group" aria-label="Preset scenarios" className="flex flex-wrap items-center gap-2">
        {presets.map((preset) => (
          <Button
            key={preset.label}
            size="small"
            title={preset.note}
            onClick={() => change(() => ({ ...preset.scenario, added: 0 }))}
          >
            {preset.label}
          </Button>
        ))}
        <Button
          size="small"
          look="quiet"
          icon={RotateCcw}
          disabledReason={text === '' ? 'There are no changes.' : null}
          onClick={() => change(() => NOTHING)}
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
                  text={`${location.origin}${location.pathname}${text === '' ? '' : `?${text}`}`}
                  what="link to this simulation"
                />
              )
            }
          >
            <TopologyDrawing
              {...drawSimulation(simulated, scenario)}
              label={null}
              onNode={(id) => !isDownNow(id) && change((now) => toggleDown(now, id))}
              onLink={(from, to) =>
                !simulated.cutNow.some((pair) => pair.includes(from) && pair.includes(to)) &&
                change((now) => toggleLink(now, [from, to]))
              }
            />
          </Panel>
          <OutlookTable simulated={simulated} />
        </div>
        <div className="flex min-w-0 flex-col gap-4 md:grid md:grid-cols-2 md:items-start xl:flex xl:items-stretch">
          <Panel title="Simulated failures">
            <SimulatorSwitches simulated={simulated} scenario={scenario} onChange={change} />
          </Panel>
          <GrowthPanel status={status} scenario={scenario} onChange={change} />
        </div>
      </div>
    </>
  );
};

/** Of what the address says at that moment: it is ahead of the page when two things are pressed one right after the other. */
const change: ChangeScenario = (edit) =>
  replaceQuery(formatScenario(edit(parseScenario(new URLSearchParams(location.search)))));
