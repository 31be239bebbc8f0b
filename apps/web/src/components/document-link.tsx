'use client';

import type { ComponentProps } from 'react';
import { useServingUrl } from '../lib/api-context';

type DocumentLinkProps = Omit<ComponentProps<'a'>, 'href' | 'target' | 'rel'> & {
  /** "getting-started/add-replicas#join-tokens-and-invitations"; "" is the list of all. */ readonly to: string;
};

/** A link into the documents, beside the page. Every replica has them: they are asked of the one that serves now, as that of the address may be dead. */
export const DocumentLink = ({ to, className, ...rest }: DocumentLinkProps) => (
  <a
    {...rest}
    href={`${useServingUrl()}/docs/${to}`}
    target="_blank"
    rel="noopener"
    className={className ?? 'font-medium text-accent underline underline-offset-4'}
  />
);
