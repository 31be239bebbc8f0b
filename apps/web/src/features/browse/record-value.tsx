'use client';

import type { SnapshotRecord } from '@quorate/core/api/browse';
import { Eye, EyeOff } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Notice } from '../../ui/notice';
import { formWords, recordText } from './record-text';

type RecordValueProps = { readonly snapshot: string; readonly record: SnapshotRecord };

/** What a record says. Secrets are left out until an administrator asks for them; they are gone again with the drawer. */
export const RecordValue = ({ snapshot, record }: RecordValueProps) => {
  const [revealed, setRevealed] = useState<SnapshotRecord | null>(null);
  const shown = revealed ?? record;
  return (
    <div className="flex flex-col gap-2">
      {record.problem !== null && (
        <Notice tone="warning" title="This version of Quorate cannot parse the record">
          <p className="wrap-anywhere">{record.problem}</p>
        </Notice>
      )}
      <ValueBlock text={recordText(shown)} />
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1 text-xs text-faint">
        <span>{formWords[shown.form]}</span>
        {record.isRedacted && revealed === null && <span>Secrets are hidden.</span>}
        {revealed !== null && (
          <Button size="small" icon={EyeOff} onClick={() => setRevealed(null)}>
            Hide secrets
          </Button>
        )}
      </div>
      {record.isRedacted && revealed === null && (
        <Reveal snapshot={snapshot} path={record.path} onRevealed={setRevealed} />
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
    {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard */}
    <pre
      tabIndex={0}
      className="max-h-[60dvh] min-w-0 grow overflow-y-auto py-2 pl-3 font-mono text-xs leading-5 whitespace-pre-wrap wrap-anywhere"
    >
      {text}
    </pre>
    <div className="pt-1.5">
      <CopyButton text={text} what="value" />
    </div>
  </div>
);

type RevealProps = {
  readonly snapshot: string;
  readonly path: string;
  readonly onRevealed: (record: SnapshotRecord) => void;
};

const Reveal = ({ snapshot, path, onRevealed }: RevealProps) => {
  const { browse } = useApi();
  const { refusalFor } = useFrame();
  const change = useChange({
    run: (input: { readonly name: string; readonly path: string }, once) => browse.reveal.mutate(input, once),
    onSuccess: ({ record }) => onRevealed(record),
    // Not kept behind the drawer.
    gcTime: 0,
  });
  return (
    <div className="flex flex-col items-start gap-2">
      <div className="flex flex-wrap items-center gap-3">
        <Button
          size="small"
          icon={Eye}
          disabledReason={refusalFor('admin')}
          busy={change.isPending}
          onClick={() => change.mutate({ name: snapshot, path })}
        >
          Reveal secrets
        </Button>
        <span className="text-xs text-faint">Revealing secrets is recorded in the audit log.</span>
      </div>
      {change.failure && <FailureNotice failure={change.failure} what="Failed to reveal the secrets" />}
    </div>
  );
};
