import type { SnapshotRecord } from '@quorate/core/api/browse';
import { Eye, EyeOff } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Notice } from '../../ui/notice';
import { formatLabels, formatRecordValue } from './record-text';

type RecordValueProps = { readonly snapshot: string; readonly record: SnapshotRecord };

/**
 * Shows a record's value. Secrets are redacted until an administrator reveals them, and are discarded when the drawer
 * closes.
 */
export const RecordValue = ({ snapshot, record }: RecordValueProps) => {
  const [revealed, setRevealed] = useState<SnapshotRecord | null>(null);
  const displayedRecord = revealed ?? record;
  return (
    <div className="flex flex-col gap-2">
      {record.problem !== null && (
        <Notice tone="warning" title="This version of Quorate cannot parse the record">
          <p className="wrap-anywhere">{record.problem}</p>
        </Notice>
      )}
      <ValueBlock text={formatRecordValue(displayedRecord)} />
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1 text-xs text-faint">
        <span>{formatLabels[displayedRecord.form]}</span>
        {record.isRedacted && revealed === null && <span>Secrets are hidden.</span>}
        {revealed !== null && (
          <Button size="small" icon={EyeOff} onClick={() => setRevealed(null)}>
            Hide secrets
          </Button>
        )}
      </div>
      {record.isRedacted && revealed === null && (
        <RevealSecretsButton snapshot={snapshot} path={record.path} onRevealed={setRevealed} />
      )}
    </div>
  );
};

const ValueBlock = ({ text }: { readonly text: string }) => (
  <div
    role="group"
    aria-label="Value"
    className="flex items-start gap-1 rounded-md border border-line bg-raised pr-1.5"
  >
    <pre
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable with the keyboard
      tabIndex={0}
      className="max-h-[60dvh] min-w-0 grow overflow-y-auto py-2 pl-3 font-mono text-xs leading-5 whitespace-pre-wrap wrap-anywhere"
    >
      {text}
    </pre>
    <div className="pt-1.5">
      <CopyButton text={text} description="value" />
    </div>
  </div>
);

type RevealSecretsButtonProps = {
  readonly snapshot: string;
  readonly path: string;
  readonly onRevealed: (record: SnapshotRecord) => void;
};

const RevealSecretsButton = ({ snapshot, path, onRevealed }: RevealSecretsButtonProps) => {
  const { browse } = useApi();
  const { disabledReasonFor } = usePageContext();
  const mutation = useApiMutation({
    run: browse.reveal.mutate,
    onSuccess: ({ record }) => onRevealed(record),
    // Do not keep the secrets in the mutation cache after the drawer closes.
    gcTime: 0,
  });
  return (
    <div className="flex flex-col items-start gap-2">
      <div className="flex flex-wrap items-center gap-3">
        <Button
          size="small"
          icon={Eye}
          disabledReason={disabledReasonFor('admin')}
          busy={mutation.isPending}
          onClick={() => mutation.mutate({ name: snapshot, path })}
        >
          Reveal secrets
        </Button>
        <span className="text-xs text-faint">Revealing secrets is recorded in the audit log.</span>
      </div>
      {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to reveal the secrets" />}
    </div>
  );
};
