import { PageLink } from '../../components/page-link';
import { formatBytes, formatCount } from '../../lib/format';
import { Panel } from '../../ui/panel';
import { type BrowseParams, browseHref } from './browse-params';
import { type KindFamily, sumKinds } from './kind-tree';

type KindTreePanelProps = { readonly params: BrowseParams; readonly families: readonly KindFamily[] };

/** The navigation tree of record types, with the count and total size of each. Each type links to its records. */
export const KindTreePanel = ({ params, families }: KindTreePanelProps) => {
  const totals = sumKinds(families);
  const renderRow = (label: string, prefix: string, sums: Sums) => (
    <KindRow
      label={label}
      href={browseHref({ snapshot: params.snapshot, prefix })}
      isCurrent={params.prefix === prefix}
      sums={sums}
    />
  );
  return (
    <Panel title="Record types" flush>
      <nav aria-label="Record types" className="max-h-[70dvh] overflow-y-auto rounded-b-xl p-2">
        <ul className="flex flex-col">
          <li>{renderRow('All records', '', totals)}</li>
          {families.map(({ family, prefix, kinds, ...sums }) => (
            <li key={family}>
              {renderRow(family, prefix, sums)}
              {kinds.length > 0 && (
                <ul className="ml-3 flex flex-col border-l border-line pl-1.5">
                  {kinds.map((kind) => (
                    <li key={kind.kind}>{renderRow(kind.label, kind.prefix, kind)}</li>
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
