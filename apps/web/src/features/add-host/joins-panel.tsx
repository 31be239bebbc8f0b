import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { JoinProgressView } from '../../components/join-progress';
import { RelativeTime } from '../../components/time-text';
import { Panel } from '../../ui/panel';

/** Lists the joins in progress. The join that is being admitted comes first, followed by the queued joins. */
export const JoinsPanel = ({ joins }: { readonly joins: readonly JoinProgress[] }) => {
  const sorted = [...joins].sort((a, b) => (a.queuePosition ?? 0) - (b.queuePosition ?? 0));
  if (sorted.length === 0) return null;
  return (
    <Panel title="Joins in progress" note={sorted.length} flush>
      <ol aria-label="Joins in progress" className="divide-y divide-line">
        {sorted.map((join) => (
          <li key={join.joinId} aria-label={join.name} className="flex flex-col gap-1.5 px-4 py-3">
            <div className="flex flex-wrap items-baseline justify-between gap-x-3">
              <h3 className="font-semibold">{join.name}</h3>
              <span className="text-xs text-faint">
                Started <RelativeTime at={join.startedAt} />
              </span>
            </div>
            <JoinProgressView join={join} />
            <p className="font-mono text-xs break-all text-faint">{join.peerUrl}</p>
          </li>
        ))}
      </ol>
    </Panel>
  );
};
