import type { ServingState } from '@quorate/client/serving';
import { ToneMark } from '../ui/tone-mark';
import { describeFailure } from './describe-serving';

type EndpointListProps = { readonly endpoints: ServingState['endpoints'] };

/** Where the page has asked, and how each place answered. */
export const EndpointList = ({ endpoints }: EndpointListProps) => (
  <ul
    aria-label="Replicas that the dashboard tried to reach"
    className="flex flex-col divide-y divide-line rounded-md border border-line"
  >
    {endpoints.map(({ url, name, failure }) => (
      <li key={url} className="flex flex-wrap items-center gap-x-3 gap-y-0.5 px-3 py-2">
        {name !== null && <span className="font-medium">{name}</span>}
        <span className="font-mono text-xs break-all text-soft">{url}</span>
        <span className="ml-auto text-xs">
          <ToneMark tone="critical">{failure ? describeFailure(failure.reason) : 'not responding'}</ToneMark>
        </span>
      </li>
    ))}
  </ul>
);
