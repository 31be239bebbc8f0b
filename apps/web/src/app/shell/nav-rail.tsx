import type { ClusterStatus } from '@quorate/core/api/cluster';
import { BrandMark } from '../../components/brand-mark';
import { formatShortId } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { NavList } from './nav-list';

type NavRailProps = { readonly path: string; readonly status: ClusterStatus | undefined };

/** The fixed navigation sidebar for wide windows. */
export const NavRail = ({ path, status }: NavRailProps) => (
  <aside
    className="fixed inset-y-0 left-0 z-30 hidden w-48 flex-col gap-3 overflow-y-auto border-r border-line bg-surface px-3 pt-2 pb-4 lg:flex"
    aria-label="Navigation"
  >
    <div className="flex h-8 items-center gap-2.5 px-2.5">
      <BrandMark />
      <span className="text-base font-semibold tracking-tight">Quorate</span>
    </div>
    <NavList path={path} />
    {status && (
      <dl className="mt-auto flex flex-col gap-0.5 px-2.5 text-xs">
        <dt className="text-faint">Cluster ID</dt>
        <dd className="flex items-center gap-0.5 font-mono">
          <span title={status.clusterId}>{formatShortId(status.clusterId)}</span>
          <CopyButton text={status.clusterId} description="cluster ID" />
        </dd>
      </dl>
    )}
  </aside>
);
