// The decisions that the replacement of a host needs. Its progress is in the task log.

import { HOST_REPLACEMENT_STATES, type HostReplacement, isReplacementOpen } from '@quorate/core/api/host-replacements';
import { describeTaskProgress } from '@quorate/core/api/tasks';
import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useOperations } from '../../components/tasks/task-queries';
import { useTRPC } from '../../lib/api-context';
import { usePools } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { useNicMapping } from './nic-mapping';
import { ReplacedVms, ReplaceHostDialog, refreshReplacements } from './replace-dialog';

type DialogProps = { readonly replacement: HostReplacement; readonly onClose: () => void };

/** Shows the replacements that are in progress or have left VMs to restore. With `host`, only that of this host. */
export const ReplacementPanels = ({ host }: { readonly host?: string }) => {
  const enabled = usePageContext().currentUser.role === 'admin';
  const { data, error, refetch } = useQuery(useTRPC().hostReplacements.list.queryOptions(undefined, { enabled }));
  const progress = useOperations()
    .flatMap((task) => (task.kind === 'host.replace' ? `${task.id} ${task.state} ${describeTaskProgress(task)}` : []))
    .join();
  useEffect(() => {
    if (enabled && progress !== '') void refetch();
  }, [enabled, progress, refetch]);
  return data?.items
    .filter(({ name }) => host === undefined || name === host)
    .map((replacement) => <ReplacementPanel key={replacement.name} replacement={replacement} error={error} />);
};

const ReplacementPanel = ({
  replacement,
  error,
}: {
  readonly replacement: HostReplacement;
  readonly error: unknown;
}) => {
  const { name, state, vms } = replacement;
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [open, setOpen] = useState<'replace' | 'finish' | null>(null);
  const onClose = (): void => setOpen(null);
  const renderButton = (dialog: typeof open, label: string) => (
    <Button size="small" disabledReason={disabledReason} onClick={() => setOpen(dialog)}>
      {label}
    </Button>
  );
  return (
    <Panel title={`New host ${name}`}>
      <div className="flex flex-col gap-3 wrap-anywhere">
        <ReadFailure error={error} subject="The replacement" hasStaleData />
        <p role="status" className="font-medium">
          {capitalizeSentence(HOST_REPLACEMENT_STATES[state])}
        </p>
        <ReplacedVms vms={vms} />
        <div className="flex flex-wrap gap-2">
          {(state === 'removing' || state === 'canceled') && renderButton('replace', 'Continue…')}
          {state === 'waiting' && renderButton('replace', 'New invitation…')}
          {state === 'joined' && renderButton('finish', 'Finish…')}
          {!isReplacementOpen(replacement) && renderButton('finish', 'Restore VMs…')}
        </div>
      </div>
      {open === 'replace' && <ReplaceHostDialog name={name} onClose={onClose} />}
      {open === 'finish' && <FinishDialog replacement={replacement} onClose={onClose} />}
    </Panel>
  );
};

const FinishDialog = ({ replacement, onClose }: DialogProps) => {
  const { name, isNode, vms } = replacement;
  const [restoreVms, setRestoreVms] = useState(true);
  const [fallbackPool, setFallbackPool] = useState('');
  const network = useNicMapping(replacement.network);
  const pools = (usePools().data?.items ?? []).map(({ metadata }) => ({ value: metadata.name, label: metadata.name }));
  return (
    <ConfirmDialog
      title={`Finish the replacement of ${name}?`}
      verb="Finish replacement"
      variant="primary"
      rule="admin"
      request={(api) => api.hostReplacements.finish.mutate}
      disabledReason={network.disabledReason}
      input={{ name, restoreVms, ...network.input, ...(fallbackPool !== '' && { fallbackPool }) }}
      refresh={refreshReplacements}
      errorTitle="Failed to finish the replacement"
      onClose={onClose}
    >
      <p>
        {isNode
          ? 'The host is connected to its storage pools, and accepts VMs. Provide their storage on the host first.'
          : 'The new host has the role and the settings of the old one.'}
      </p>
      {network.content}
      <ReplacedVms vms={vms} />
      {vms.length > 0 && (
        <Checkbox checked={restoreVms} onChange={setRestoreVms}>
          Restore the VMs, and start those that were running
        </Checkbox>
      )}
      {vms.length > 0 && restoreVms && (
        <SelectField
          label="Fallback pool"
          hint="For disks whose own pool the new host lacks."
          size="normal"
          options={[{ value: '', label: 'None' }, ...pools]}
          value={fallbackPool}
          onValue={setFallbackPool}
        />
      )}
    </ConfirmDialog>
  );
};
