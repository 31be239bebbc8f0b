import { CatalogImagesPanel, CatalogSourcesPanel } from '../../features/vms/catalog-panel';
import { ImagesPanel } from '../../features/vms/images-panel';
import { AppFrame } from '../app-frame';

export const ImagesRoute = () => (
  <AppFrame title="Images">
    {({ currentUser }) => (
      <>
        <ImagesPanel />
        <CatalogImagesPanel />
        {currentUser.role !== 'member' && <CatalogSourcesPanel />}
      </>
    )}
  </AppFrame>
);
