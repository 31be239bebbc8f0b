import { pageLink } from '../lib/page-link';
import { useIsMember } from '../lib/project-context';
import { LINK_CLASSES } from './compute-components';
import { PageLink } from './page-link';

/** Returns the path of a host's page. A host has the name of its replica and its node. */
export const hostPagePath = (name: string, tab?: string): string => pageLink('/hosts', { name, tab });

/** A host's name as a link to its page. A member, who cannot open that page, gets plain text. */
export const HostLink = ({ name }: { readonly name: string }) =>
  useIsMember() ? (
    name
  ) : (
    <PageLink href={hostPagePath(name)} className={LINK_CLASSES}>
      {name}
    </PageLink>
  );
