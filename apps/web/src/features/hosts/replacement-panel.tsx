'use client';

// The panels that follow the replacements of hosts, with the dialogs that finish and cancel them.

import { HOST_REPLACEMENT_STATES, type HostReplacement, isReplacementOpen } from '@quorate/core/api/host-replacements';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { usePools } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { SelectField } from '../../ui/select-field';
import { useNicMapping } from './nic-mapping';
import { ReplacedVms, ReplaceHostDialog, refreshReplacements } from './replace-dialog';

type DialogProps = { readonly replacement: HostReplacement; readonly onClose: () => void };

const POLL_MS = { open: 2_000, idle: 10_000 };

/** Shows the replacements that are in progress or have left VMs to restore. With `host`, only that of this host. */
export const ReplacementPanels = ({ host }: { readonly host?: string }) => {
  const { data, error } = useQuery(
    useTRPC().hostReplacements.list.queryOptions(undefined, {
      enabled: usePageContext().currentUser.role === 'admin',
      refetchInterval: ({ state }) => (state.data?.items.some(isReplacementOpen) ? POLL_MS.open : POLL_MS.idle),
    }),
  );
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
  const { name, state, vms, failure, warnings, startedBy, startedAt } = replacement;
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [open, setOpen] = useState<'replace' | 'finish' | 'cancel' | null>(null);
  const onClose = (): void => setOpen(null);
  const renderButton = (dialog: typeof open, label: string) => (
    <Button size="small" disabledReason={disabledReason} onClick={() => setOpen(dialog)}>
      {label}
    </Button>
  );
  const note = (
    <>
      Started by {startedBy}, <TimeText at={startedAt} />
    </>
  );
  return (
    <Panel title={`Replacement of ${name}`} note={note}>
      <div className="flex flex-col gap-3 wrap-anywhere">
        <ReadFailure error={error} subject="The replacement" hasStaleData />
        <p role="status" className="font-medium">
          {capitalizeSentence(HOST_REPLACEMENT_STATES[state])}
        </p>
        {state === 'finishing' && <ProgressBar label="Setting up the new host" percent={null} />}
        {failure !== null && <Notice tone="critical" title={capitalizeSentence(failure)} />}
        <ReplacedVms vms={vms} />
        {warnings.map((warning) => (
          <p key={warning} className="text-soft">
            {warning}
          </p>
        ))}
        <div className="flex flex-wrap gap-2">
          {(state === 'removing' || state === 'canceled') && renderButton('replace', 'Continue…')}
          {state === 'waiting' && renderButton('replace', 'New invitation…')}
          {state === 'joined' && renderButton('finish', 'Finish…')}
          {!isReplacementOpen(replacement) && renderButton('finish', 'Restore VMs…')}
          {isReplacementOpen(replacement) && state !== 'finishing' && renderButton('cancel', 'Cancel…')}
        </div>
      </div>
      {open === 'replace' && <ReplaceHostDialog name={name} onClose={onClose} />}
      {open === 'finish' && <FinishDialog replacement={replacement} onClose={onClose} />}
      {open === 'cancel' && <CancelDialog replacement={replacement} onClose={onClose} />}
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
          ? 'The node is connected to its storage pools, and becomes schedulable. Provide their storage on the host first.'
          : 'The new replica has the role and the settings of the old one.'}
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

const CancelDialog = ({ replacement: { name, state }, onClose }: DialogProps) => (
  <ConfirmDialog
    title={`Cancel the replacement of ${name}?`}
    verb="Cancel replacement"
    cancelLabel="Keep replacement"
    rule="admin"
    request={(api) => api.hostReplacements.cancel.mutate}
    input={{ name }}
    refresh={refreshReplacements}
    errorTitle="Failed to cancel the replacement"
    onClose={onClose}
  >
    <p>
      {state === 'removing'
        ? 'The old host is not completely removed, and may be able to return. To lock it out, continue the replacement first.'
        : 'The invitation is revoked. The old host stays removed, and its node and VMs stay listed until you delete them.'}
    </p>
  </ConfirmDialog>
);
