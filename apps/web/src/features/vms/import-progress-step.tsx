// The last two steps of the import wizard: the progress of the job, and the confirmation that the source is off.

import type { VmTask } from '@quorate/core/api/vms';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { formatDuration } from '@quorate/core/text/duration';
import { describeImportResult } from '@quorate/core/vms/import-confirmation';
import { IMPORT_IDLE_TIMEOUT_MS } from '@quorate/core/vms/vm-import-calls';
import { Check } from 'lucide-react';
import { useState } from 'react';
import { JobNotice, vmPagePath } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { toApiFailure } from '../../lib/api-failure';
import { useJob } from '../../lib/compute-queries';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import type { useImportUpload } from './use-import-upload';
import { useVm } from './use-vm';

type StepProps = { readonly task: VmTask; readonly onClose: () => void };
type ProgressStepProps = StepProps & {
  readonly upload: ReturnType<typeof useImportUpload>;
  readonly onBack: () => void;
};

const RESUME_HINT = `Resume the upload within ${formatDuration(IMPORT_IDLE_TIMEOUT_MS)}, or cancel the import and start again.`;
const VERDICTS = {
  passed: { tone: 'ok', title: 'The imported VM boots' },
  failed: { tone: 'critical', title: 'The VM was imported, but did not boot' },
  inconclusive: { tone: 'warning', title: 'The VM was imported, but may not boot' },
  skipped: { tone: 'info', title: 'The VM was imported' },
} as const;

export const ImportProgressStep = ({ task, upload, onBack, onClose }: ProgressStepProps) => {
  const { data: job, error } = useJob(task.jobId);
  if (job?.phase === 'succeeded') return <ConfirmStep task={task} onClose={onClose} />;
  const hasEnded = job !== undefined && isJobSettled(job.phase);
  const isInterrupted = upload.isError && !hasEnded;
  const footer = (
    <>
      <Button onClick={onClose}>{hasEnded || isInterrupted ? 'Close' : 'Continue in the background'}</Button>
      {isInterrupted && (
        <Button variant="primary" onClick={() => upload.mutate(upload.variables)}>
          Resume upload
        </Button>
      )}
      {hasEnded && (
        <Button variant="primary" onClick={onBack}>
          Back to the settings
        </Button>
      )}
    </>
  );
  return (
    <Dialog
      open
      sticky
      title="Import VM"
      description={`Step 4 of 5. The disks are copied to ${task.node}.`}
      footer={footer}
      onClose={onClose}
    >
      <JobNotice jobId={task.jobId} title={`Importing ${task.name}`} />
      <ReadFailure error={error} subject="The progress" hasStaleData={job !== undefined} />
      {isInterrupted && (
        <FailureNotice
          failure={toApiFailure(upload.error)}
          errorTitle="The upload was interrupted"
          hint={RESUME_HINT}
        />
      )}
      <p role="status" className="text-soft empty:hidden">
        {job?.phase === 'cancelled' && 'The import was canceled. The source is unchanged.'}
        {!hasEnded && upload.isPending && 'Keep this browser tab open until the upload is complete.'}
        {!hasEnded && upload.isSuccess && 'The rest of the import does not need this browser tab.'}
      </p>
    </Dialog>
  );
};

const ConfirmStep = ({ task: { name }, onClose }: StepProps) => {
  const [isSourceOff, setIsSourceOff] = useState(false);
  const { data: vm, error, isFetchedAfterMount } = useVm(name);
  // The cache can hold the VM as it was before its boot test.
  const imported = isFetchedAfterMount && error === null ? vm?.status.imported : undefined;
  const outcome = imported?.bootTest?.outcome ?? 'skipped';
  return (
    <ConfirmDialog
      alert={false}
      sticky
      title="Import VM"
      description={`Step 5 of 5. VM ${name} cannot start until you confirm that its source is off.`}
      verb="Confirm"
      cancelLabel="Confirm later"
      variant="primary"
      icon={Check}
      rule="developer"
      disabledReason={isSourceOff ? null : 'Shut down the source VM, and select the checkbox.'}
      request={(api) => api.vms.confirmImport.mutate}
      input={{ name }}
      refresh="compute"
      errorTitle="Failed to confirm the import"
      onDone={() => navigate(vmPagePath(name))}
      onClose={onClose}
    >
      <div role="status" className="empty:hidden">
        {!isFetchedAfterMount && <ProgressBar label="Loading the result" percent={null} />}
        {imported && (
          <Notice {...VERDICTS[outcome]}>
            <p className="wrap-anywhere">{describeImportResult(imported)}</p>
            {(outcome === 'failed' || outcome === 'inconclusive') && (
              <p>
                Keep the source until the new VM works.{' '}
                <DocumentLink to="guides/import-vms#the-boot-test">About the boot test</DocumentLink>
              </p>
            )}
          </Notice>
        )}
      </div>
      <ReadFailure error={error} subject="The result" />
      <p>
        If the source and this copy run at the same time, they use the same addresses and their data diverges. Shut down
        the source VM, and disable its automatic start and its high availability.
      </p>
      <Checkbox checked={isSourceOff} onChange={setIsSourceOff}>
        The source VM is off and stays off
      </Checkbox>
    </ConfirmDialog>
  );
};
