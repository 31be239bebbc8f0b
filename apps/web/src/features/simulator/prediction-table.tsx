import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { PREDICTION_DISPLAY } from './draw-simulation';
import { isAddedMember, type SimulationResult } from './scenario';

/** Shows, for each replica in the simulation, what the replica can still do and what its clients would experience. */
export const PredictionTable = ({ simulated: { projected } }: { readonly simulated: SimulationResult }) => (
  <Panel
    title="Effect on each replica"
    note={projected.groups.length > 1 ? `${projected.groups.length} network partitions` : undefined}
    flush
  >
    <ul aria-label="Simulated replicas" className="divide-y divide-line">
      {projected.replicas.map((replica) => {
        const display = PREDICTION_DISPLAY[replica.prediction];
        const group = projected.groups.findIndex(({ memberIds }) => memberIds.includes(replica.id));
        return (
          <li
            key={replica.id}
            aria-label={replica.name}
            className="grid grid-cols-1 gap-x-6 gap-y-1 px-4 py-3 md:grid-cols-[12rem_1fr_1fr]"
          >
            <div className="flex flex-wrap items-center justify-between gap-x-3 md:flex-col md:items-start md:justify-start">
              <span className="font-semibold">
                {replica.name}
                {isAddedMember(replica.id) && <span className="font-normal text-faint"> (added)</span>}
                {projected.groups.length > 1 && group >= 0 && (
                  <span className="font-normal text-faint"> partition {group + 1}</span>
                )}
              </span>
              <StatusLabel tone={display.tone}>{display.label}</StatusLabel>
            </div>
            <p>
              <span className="block text-xs text-faint">Replica behavior</span>
              {replica.capability}
            </p>
            <p>
              <span className="block text-xs text-faint">Effect on clients</span>
              {replica.client}
            </p>
          </li>
        );
      })}
    </ul>
  </Panel>
);
