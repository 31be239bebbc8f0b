import type { ServingState } from '@quorate/client/replica-selector';
import { StatusLabel } from '../ui/status-label';
import { describeFailoverReason } from './describe-serving';

type EndpointListProps = { readonly endpoints: ServingState['endpoints'] };

/** Lists the replicas that the dashboard tried to reach, with the reason why each one failed. */
export const EndpointList = ({ endpoints }: EndpointListProps) => (
  <ul
    aria-label="Hosts that the dashboard tried to reach"
    className="flex flex-col divide-y divide-line rounded-md border border-line"
  >
    {endpoints.map(({ url, name, failure }) => (
      <li key={url} className="flex flex-wrap items-center gap-x-3 gap-y-0.5 px-3 py-2">
        {name !== null && <span className="font-medium">{name}</span>}
        <span className="font-mono text-xs break-all text-soft">{url}</span>
        <span className="ml-auto text-xs">
          <StatusLabel tone="critical">
            {failure ? describeFailoverReason(failure.reason) : 'not responding'}
          </StatusLabel>
        </span>
      </li>
    ))}
  </ul>
);
