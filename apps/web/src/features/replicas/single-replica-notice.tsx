import { PageLink } from '../../components/page-link';
import { StatusMessage } from '../../components/status-line';

/** Warns that the cluster has only one replica, and links to the page that adds replicas. */
export const SingleReplicaNotice = () => (
  <StatusMessage
    tone="info"
    title="The cluster has only one replica, so a disk failure would destroy the cluster state"
  >
    <p>
      With three replicas, the cluster tolerates the failure of any one replica. Each new replica joins with one
      command, receives the data as a learner, and is promoted to voter automatically.{' '}
      <PageLink href="/join" className="font-medium text-accent underline underline-offset-4">
        Add a replica
      </PageLink>
      .
    </p>
  </StatusMessage>
);
