'use client';

import type { ComponentProps } from 'react';
import { linkTo, navigate } from '../lib/navigate';

type PageLinkProps = Omit<ComponentProps<'a'>, 'href'> & { /** "/replicas?id=…". */ readonly href: string };

/** A link to another page of the dashboard. It is a real address, so that it can be opened in a new tab or copied. */
export const PageLink = ({ href, onClick, ...rest }: PageLinkProps) => (
  <a
    {...rest}
    href={linkTo(href)}
    onClick={(event) => {
      onClick?.(event);
      const isPlain = event.button === 0 && !event.metaKey && !event.ctrlKey && !event.shiftKey && !event.altKey;
      if (event.defaultPrevented || !isPlain) return;
      event.preventDefault();
      navigate(href);
    }}
  />
);
