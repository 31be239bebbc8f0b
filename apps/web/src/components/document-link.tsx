import type { ComponentProps } from 'react';
import { useServingUrl } from '../lib/api-context';

type DocumentLinkProps = Omit<ComponentProps<'a'>, 'href' | 'target' | 'rel'> & {
  /** The path below `/docs/`, such as "guides/jobs", optionally with an anchor. An empty string links to the index. */
  readonly to: string;
};

/**
 * A link that opens the documentation in a new tab. It points to the replica that currently serves the API, because the
 * replica in the address bar may be down.
 */
export const DocumentLink = ({ to, className, ...rest }: DocumentLinkProps) => (
  <a
    {...rest}
    href={`${useServingUrl()}/docs/${to}`}
    target="_blank"
    rel="noopener"
    className={className ?? 'font-medium text-accent underline underline-offset-4'}
  />
);
