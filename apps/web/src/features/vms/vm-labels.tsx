import type { Labels } from '@quorate/core/resources/metadata';
import { PageLink } from '../../components/page-link';
import { pageLink } from '../../lib/page-link';

type VmLabelsProps = {
  readonly labels: Labels;
  /** Shows only this many labels, on one line, and counts the others. */
  readonly limit?: number;
};

/** Shows a VM's labels. Each label links to the list of the VMs that have the label. */
export const VmLabels = ({ labels, limit }: VmLabelsProps) => {
  const terms = Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort();
  const omitted = limit === undefined ? [] : terms.slice(limit);
  const layout =
    limit === undefined ? 'flex flex-wrap' : '-my-0.5 grid auto-cols-[minmax(1.5rem,auto)] grid-flow-col justify-start';
  return (
    <span className={`items-center gap-1 text-xs ${layout}`}>
      {terms.slice(0, limit).map((term) => (
        <PageLink
          key={term}
          href={pageLink('/vms', { selector: term })}
          title={term}
          className="truncate rounded-md border border-line bg-raised px-1.5 leading-5.5 hover:border-field"
        >
          {term}
        </PageLink>
      ))}
      {omitted.length > 0 && (
        <span title={omitted.join('\n')} className="text-soft">
          +{omitted.length}
        </span>
      )}
    </span>
  );
};
