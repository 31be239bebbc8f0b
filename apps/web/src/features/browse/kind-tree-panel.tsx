'use client';

import { PageLink } from '../../components/page-link';
import { formatBytes, formatCount } from '../../lib/format';
import { Panel } from '../../ui/panel';
import { type BrowseAddress, browseHref } from './browse-address';
import { type KindFamily, sumKinds } from './kind-tree';

type KindTreePanelProps = { readonly at: BrowseAddress; readonly families: readonly KindFamily[] };

/** Every kind of record with how many there are and how large they are together; each leads to its records. */
export const KindTreePanel = ({ at, families }: KindTreePanelProps) => {
  const all = sumKinds(families);
  const rowOf = (label: string, prefix: string, sums: Sums) => (
    <KindRow
      label={label}
      href={browseHref({ snapshot: at.snapshot, prefix })}
      isCurrent={at.prefix === prefix}
      sums={sums}
    />
  );
  return (
    <Panel title="Record types" flush>
      <nav aria-label="Record types" className="max-h-[70dvh] overflow-y-auto rounded-b-xl p-2">
        <ul className="flex flex-col">
          <li>{rowOf('All records', '', all)}</li>
          {families.map(({ family, prefix, kinds, ...sums }) => (
            <li key={family}>
              {rowOf(family, prefix, sums)}
              {kinds.length > 0 && (
                <ul className="ml-3 flex flex-col border-l border-line pl-1.5">
                  {kinds.map((kind) => (
                    <li key={kind.kind}>{rowOf(kind.label, kind.prefix, kind)}</li>
                  ))}
                </ul>
              )}
            </li>
          ))}
        </ul>
      </nav>
    </Panel>
  );
};

type Sums = { readonly records: number; readonly bytes: number | null };
type KindRowProps = { readonly label: string; readonly href: string; readonly isCurrent: boolean; readonly sums: Sums };

const KindRow = ({ label, href, isCurrent, sums }: KindRowProps) => (
  <PageLink
    href={href}
    aria-current={isCurrent || undefined}
    className="flex items-baseline gap-2 rounded-md px-2 py-1 hover:bg-raised focus-visible:-outline-offset-2 aria-[current=true]:bg-accent-soft"
  >
    <span className="min-w-0 grow truncate">{label}</span>
    <span className="tabular-nums">
      {formatCount(sums.records)}
      <span className="sr-only"> {sums.records === 1 ? 'record' : 'records'},</span>
    </span>
    <span className="w-16 shrink-0 text-right text-xs text-faint tabular-nums">
      {sums.bytes === null ? <Measuring /> : formatBytes(sums.bytes)}
    </span>
  </PageLink>
);

const Measuring = () => (
  <>
    <span aria-hidden>…</span>
    <span className="sr-only">calculating size</span>
  </>
);
