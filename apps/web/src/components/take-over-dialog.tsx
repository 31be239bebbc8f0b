import { describeDisarmedHostRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { Power } from 'lucide-react';
import { ConfirmDialog } from './confirm-dialog';

/** Confirms that a cluster that was suspended as a possible copy should take over from the original cluster. */
export const TakeOverDialog = ({
  disabledReason,
  onClose,
}: {
  readonly disabledReason: string | null;
  readonly onClose: () => void;
}) => {
  return (
    <ConfirmDialog
      title="Take over from the original cluster?"
      name="take over"
      verb="Take over"
      icon={Power}
      disabledReason={disabledReason}
      request={(api) => api.cluster.takeOver.mutate}
      input={{}}
      errorTitle="Failed to take over. The cluster is still suspended."
      onClose={onClose}
    >
      <ul aria-label="What will happen" className="flex list-disc flex-col gap-1 pl-5">
        <li>
          Queued jobs start and schedules resume, unless the cluster is still on hold after a restore. Missed scheduled
          runs are handled the same way as after an outage.
        </li>
        <li>
          Outgoing requests, alerts, heartbeats and uploads to the object store resume. Uploads use a separate folder
          for this cluster.
        </li>
        <li>
          The original cluster is not notified. Make sure that it is permanently shut down, or both clusters will run
          the same jobs.
        </li>
        <li>{describeDisarmedHostRisk('this cluster')}</li>
      </ul>
    </ConfirmDialog>
  );
};
