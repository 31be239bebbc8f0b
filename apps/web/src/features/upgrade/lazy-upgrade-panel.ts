import { createLazyComponent } from '../../lib/lazy-component';

/**
 * The Upgrade panel, loaded on demand because it is below the list of replicas and is not needed for the first paint.
 */
export const lazyUpgradePanel = createLazyComponent(() => import('./upgrade-panel').then((file) => file.UpgradePanel));
