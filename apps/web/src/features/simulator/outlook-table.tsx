import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { outlookLooks } from './draw-simulation';
import { isGhost, type Simulated } from './scenario';

/** What each replica could still do, and what a program that is connected to it would see. */
export const OutlookTable = ({ simulated: { then } }: { readonly simulated: Simulated }) => (
  <Panel
    title="Effect on each replica"
    note={then.groups.length > 1 ? `${then.groups.length} network partitions` : undefined}
    flush
  >
    <ul aria-label="Simulated replicas" className="divide-y divide-line">
      {then.replicas.map((replica) => {
        const look = outlookLooks[replica.outlook];
        const group = then.groups.findIndex(({ memberIds }) => memberIds.includes(replica.id));
        return (
          <li
            key={replica.id}
            aria-label={replica.name}
            className="grid grid-cols-1 gap-x-6 gap-y-1 px-4 py-3 md:grid-cols-[12rem_1fr_1fr]"
          >
            <div className="flex flex-wrap items-center justify-between gap-x-3 md:flex-col md:items-start md:justify-start">
              <span className="font-semibold">
                {replica.name}
                {isGhost(replica.id) && <span className="font-normal text-faint"> (added)</span>}
                {then.groups.length > 1 && group >= 0 && (
                  <span className="font-normal text-faint"> partition {group + 1}</span>
                )}
              </span>
              <ToneMark tone={look.tone}>{look.words}</ToneMark>
            </div>
            <p>
              <span className="block text-xs text-faint">Replica behavior</span>
              {replica.ability}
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
