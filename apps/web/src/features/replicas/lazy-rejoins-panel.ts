import { createLazyComponent } from '../../lib/lazy-component';

/** The Rejoin requests panel, loaded on demand because it is rarely shown and is not needed for the first paint. */
export const lazyRejoinsPanel = createLazyComponent(() => import('./rejoins-panel').then((file) => file.RejoinsPanel));
