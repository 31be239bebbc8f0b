import { describeEntry } from '@quorate/core/audit/describe-action';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { RelativeTime, TimeText } from '../../components/time-text';
import { CopyBlock } from '../../ui/copy-block';
import { CopyButton } from '../../ui/copy-button';
import { Drawer, DrawerSection } from '../../ui/drawer';
import { Fact } from '../../ui/fact';
import { AUDIT_CLASS_LABELS } from './audit-filter';
import { AuditResult } from './audit-result';
import { diffRecords, type FieldChange, prettyJson } from './diff-records';

const actorKinds = {
  session: 'user session',
  'api-token': 'API token',
  'admin-socket': 'admin socket (root)',
  anonymous: 'unauthenticated',
} as const;

/** A drawer with the details of one audit log entry: actor, target, changed fields, request and hashes. */
export const AuditDrawer = ({ entry, onClose }: { readonly entry: AuditEntry; readonly onClose: () => void }) => (
  <Drawer open onClose={onClose} title={describeEntry(entry)} description={<AuditResult entry={entry} />}>
    <dl className="grid grid-cols-2 gap-x-6 gap-y-4">
      <Fact name="User">
        <span className="font-medium wrap-anywhere">{entry.actor.name}</span>{' '}
        <span className="text-soft">
          {entry.actor.role ?? 'no role'}, {actorKinds[entry.actor.kind]}
        </span>
      </Fact>
      <Fact name="Time">
        <TimeText at={entry.at} />{' '}
        <span className="text-soft">
          (<RelativeTime at={entry.at} />)
        </span>
      </Fact>
      <Fact name="Source">
        <span className="font-mono text-xs wrap-anywhere">{entry.from}</span>
      </Fact>
      <Fact name="Host">{entry.replica}</Fact>
      <Fact name="Entry">
        {entry.seq} ({AUDIT_CLASS_LABELS[entry.class]})
      </Fact>
      <Fact name="Action">
        <span className="font-mono text-xs wrap-anywhere">{entry.action}</span>
      </Fact>
      <Fact name="Target" wide>
        {entry.target === '' ? (
          <span className="text-faint">None</span>
        ) : (
          <Copyable text={entry.target} description="target" />
        )}
      </Fact>
      <Fact name="Request ID" wide>
        <Copyable text={entry.requestId} description="request ID" />
      </Fact>
      {entry.actor.id !== null && (
        <Fact name="User or token ID" wide>
          <Copyable text={entry.actor.id} description="user or token ID" />
        </Fact>
      )}
    </dl>
    <DrawerSection title="Changes">
      <Changes changes={diffRecords(entry.before, entry.after)} />
    </DrawerSection>
    <DrawerSection title="Request">
      <CopyBlock label="Input" hint="secrets are never logged" text={prettyJson(entry.input)} />
    </DrawerSection>
    <DrawerSection title="Hash chain">
      <CopyBlock label="Hash" text={entry.hash} />
      <CopyBlock label="Previous hash" text={entry.prevHash} />
    </DrawerSection>
  </Drawer>
);

const Copyable = ({ text, description }: { readonly text: string; readonly description: string }) => (
  <span className="inline-flex items-center gap-1">
    <span className="font-mono text-xs wrap-anywhere">{text}</span>
    <CopyButton text={text} description={description} />
  </span>
);

const signs = { added: '+', removed: '−', changed: '±', same: '' } as const;
const CHANGE_LABELS = { added: 'added', removed: 'removed', changed: 'changed', same: 'unchanged' } as const;

const Changes = ({ changes }: { readonly changes: readonly FieldChange[] }) => {
  if (changes.length === 0)
    return (
      <p className="text-soft">
        No changes were recorded. The action does not modify a record, or it did not complete.
      </p>
    );
  return (
    <dl className="flex flex-col divide-y divide-line overflow-hidden rounded-lg border border-line">
      {changes.map((change) => (
        <div
          key={change.path}
          className={`grid grid-cols-[1rem_minmax(0,8rem)_minmax(0,1fr)] gap-x-2 px-3 py-1.5 ${change.kind === 'same' ? 'text-soft' : ''}`}
        >
          <span aria-hidden className="font-mono">
            {signs[change.kind]}
          </span>
          <dt className="font-mono text-xs leading-5 wrap-anywhere">{change.path === '' ? 'value' : change.path}</dt>
          <dd className="min-w-0 font-mono text-xs leading-5 wrap-anywhere">
            <span className="sr-only">{CHANGE_LABELS[change.kind]}: </span>
            {change.kind === 'same' && change.after}
            {change.before !== null && change.kind !== 'same' && (
              <del className="block rounded-sm bg-critical-soft px-1 text-critical no-underline">{change.before}</del>
            )}
            {change.after !== null && change.kind !== 'same' && (
              <ins className="block rounded-sm bg-ok-soft px-1 text-ok no-underline">{change.after}</ins>
            )}
          </dd>
        </div>
      ))}
    </dl>
  );
};
