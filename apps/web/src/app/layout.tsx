// The Next.js root layout. It renders the HTML skeleton and mounts `AppRoot` on every URL.

import type { Metadata, Viewport } from 'next';
import type { ReactNode } from 'react';
import { AppRoot } from './app-root';
// Only scripts can be loaded from another replica, so the style sheets of lazy components are loaded here.
import '@xterm/xterm/css/xterm.css';
import 'uplot/dist/uPlot.min.css';
import './globals.css';

export const metadata: Metadata = {
  title: 'Quorate',
  description: 'Dashboard for managing a Quorate cluster: VMs, hosts, jobs and backups.',
  referrer: 'no-referrer',
  robots: { index: false, follow: false },
};

export const viewport: Viewport = { colorScheme: 'light dark' };

const RootLayout = ({ children }: { children: ReactNode }) => (
  // `early.js` sets `data-theme` on this element before React hydrates it.
  <html lang="en" suppressHydrationWarning>
    <head>
      <script src="/early.js" />
    </head>
    <body className="min-h-dvh font-sans antialiased">
      <a
        href="#main"
        className="fixed top-2 left-2 z-50 -translate-y-16 rounded-md bg-accent px-3 py-2 font-medium text-on-accent focus:translate-y-0 motion-safe:transition-transform"
      >
        Skip to content
      </a>
      {/*
       * The style sheet hides this message. If the files fail to load, the message appears instead of a blank page.
       */}
      <p className="hidden">
        The dashboard failed to load its files. If a reverse proxy serves Quorate under a path prefix such as /quorate/,
        the proxy must strip the prefix before it forwards requests.
      </p>
      <AppRoot>{children}</AppRoot>
    </body>
  </html>
);

export default RootLayout;
