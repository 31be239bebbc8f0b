import type { ReactNode } from 'react';
import { Panel } from '../../ui/panel';

/**
 * Explains why and how to add replicas, for a cluster that has only one. `action` is the button that starts the
 * process.
 */
export const FirstStepsPanel = ({ action }: { readonly action: ReactNode }) => (
  <Panel title="Add replicas for high availability">
    <div className="flex flex-col gap-5">
      <p className="max-w-prose text-soft">
        A cluster of three replicas keeps running if any one replica fails. You can add replicas without restarting this
        one. Two replicas are not enough, because both are required for quorum.
      </p>
      <ol className="grid gap-4 md:grid-cols-3">
        <Step number={1} title="Create a join token">
          Create a join token that can be used twice, once for each new replica. By default, the token is valid for one
          hour.
        </Step>
        <Step number={2} title="Run the join command on each new host">
          Install Quorate on the host, then run the join command shown with the token. The command runs preflight checks
          before it changes anything.
        </Step>
        <Step number={3} title="Monitor the join">
          The new replica syncs the data as a learner and is promoted to voter automatically. This page shows the
          progress.
        </Step>
      </ol>
      <div>{action}</div>
    </div>
  </Panel>
);

const Step = ({
  number,
  title,
  children,
}: {
  readonly number: number;
  readonly title: string;
  readonly children: ReactNode;
}) => (
  <li className="flex gap-3">
    <span
      aria-hidden
      className="grid size-6 shrink-0 place-items-center rounded-full bg-accent-soft text-xs font-semibold text-accent"
    >
      {number}
    </span>
    <div className="flex flex-col gap-0.5">
      <h3 className="font-medium">{title}</h3>
      <p className="text-soft">{children}</p>
    </div>
  </li>
);
