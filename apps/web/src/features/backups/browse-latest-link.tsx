import { roleAllows } from '@quorate/core/access/role-allows';
import { useQuery } from '@tanstack/react-query';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { pageLink } from '../../lib/page-link';
import { LIVE_SLOW } from '../../lib/query-options';

/**
 * A link to the contents of the latest cluster backup. Renders nothing if there is no backup, or if the user's role
 * cannot browse backups.
 */
export const BrowseLatestLink = () => {
  const trpc = useTRPC();
  const canBrowse = roleAllows(usePageContext().currentUser.role, 'operator');
  const query = useQuery(trpc.backups.list.queryOptions({ limit: 1 }, { ...LIVE_SLOW, enabled: canBrowse }));
  const latest = query.data?.snapshots[0];
  if (latest === undefined) return null;
  return (
    <PageLink
      href={pageLink('/backups', { browse: latest.name })}
      className="py-1 text-xs whitespace-nowrap text-soft underline decoration-field underline-offset-4 hover:text-ink"
    >
      Browse latest cluster backup
    </PageLink>
  );
};
