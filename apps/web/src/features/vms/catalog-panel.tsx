// The catalog on the Images page: the cloud images that are downloaded on first use, and their mirrors.

import {
  type Catalog,
  type CatalogImage,
  FetchImageResultSchema,
  type SetCatalogInput,
  SetCatalogInputSchema,
} from '@quorate/core/api/image-catalogs';
import type { ImageTask } from '@quorate/core/api/images';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { Library, Plus, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ComputeFailure, JobNotice, RowButton } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { DocumentLink } from '../../components/document-link';
import { FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { YamlButton } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useImageCatalogs } from '../../lib/compute-queries';
import { rebaseEdit } from '../../lib/edit';
import { useIsMember } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';

type OpenDialog = { readonly kind: 'add' } | { readonly kind: 'edit' | 'delete'; readonly catalog: Catalog };

/** Lists the catalog images, and downloads their latest builds. */
export const CatalogImagesPanel = () => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const query = useImageCatalogs();
  const isMember = useIsMember();
  const images = query.data?.catalogs.flatMap((catalog) => catalog.images) ?? [];
  const [task, setTask] = useState<ImageTask | null>(null);
  const download = useComputeMutation({
    run: (image: string, idempotency) => api.imageCatalogs.fetch.mutate({ image }, idempotency),
    onSuccess: setTask,
  });
  return (
    <>
      <ComputeFailure failure={download.failure} errorTitle="Failed to start the download" />
      {task && <DownloadNotice key={task.jobId} {...task} />}
      <Panel title="Catalog images" flush>
        <ListState query={query} subject="The catalog images" isEmpty={images.length === 0}>
          <DataTable
            label="Catalog images"
            rows={images}
            getRowId={(image) => image.name}
            columns={[
              {
                header: 'Name',
                cell: (image) => <span className="font-medium whitespace-nowrap">{image.name}</span>,
                sortValue: (image) => image.name,
              },
              {
                header: 'Description',
                truncate: 'wide',
                cell: (image) => image.title,
                sortValue: (image) => image.title,
              },
              {
                header: 'Downloaded',
                cell: (image) => <Builds builds={image.builds} />,
                sortValue: (image) => image.builds.length,
                isDescendingFirst: true,
              },
            ]}
            actions={(image) =>
              !isMember && (
                <RowButton
                  verb={image.builds.length === 0 ? 'Download' : 'Update'}
                  name={image.name}
                  disabledReason={disabledReason}
                  onClick={() => download.mutate(image.name)}
                />
              )
            }
          />
        </ListState>
      </Panel>
    </>
  );
};

const Builds = ({ builds }: Pick<CatalogImage, 'builds'>) => {
  if (builds.length === 0) return <span className="whitespace-nowrap text-soft">on first use</span>;
  return builds.map(({ arch, downloadedAt }) => (
    <span key={arch} className="mr-2 whitespace-nowrap">
      <RelativeTime at={downloadedAt} /> <span className="text-soft">({arch})</span>
    </span>
  ));
};

const DownloadNotice = ({ name, jobId }: ImageTask) => (
  <JobNotice
    jobId={jobId}
    title={`Downloading ${name}`}
    renderSuccess={({ result }) => {
      const isCurrent = FetchImageResultSchema.safeParse(result).data?.isNew === false;
      const title = `${isCurrent ? 'The cluster already has' : 'New VMs now use'} the latest build of ${name}.`;
      return <Notice tone="ok" role="status" title={title} />;
    }}
  />
);

/** Lists the catalogs with their URLs. Administrators can add a catalog, or set the mirror of a built-in one. */
export const CatalogSourcesPanel = () => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = useImageCatalogs();
  const catalogs = query.data?.catalogs ?? [];
  const [dialog, setDialog] = useState<OpenDialog | null>(null);
  const onClose = (): void => setDialog(null);
  const addButton = (
    <Button size="small" icon={Plus} disabledReason={disabledReason} onClick={() => setDialog({ kind: 'add' })}>
      Add catalog
    </Button>
  );
  return (
    <Panel title="Catalogs and mirrors" actions={addButton} flush>
      <ListState query={query} subject="The catalogs" isEmpty={catalogs.length === 0}>
        <DataTable
          label="Catalogs"
          rows={catalogs}
          getRowId={({ name }) => name}
          columns={[
            {
              header: 'Name',
              cell: ({ name }) => <span className="font-medium">{name}</span>,
              sortValue: ({ name }) => name,
            },
            { header: 'Source', cell: describeSource, sortValue: describeSource },
            {
              header: 'URL',
              cell: ({ url }) => <span className="block max-w-96 truncate text-soft">{url}</span>,
              sortValue: ({ url }) => url,
            },
          ]}
          actions={(catalog) => {
            const { name, url, builtInUrl, images } = catalog;
            const isUnchanged = url === builtInUrl && images.every(({ isBuiltIn }) => isBuiltIn);
            return (
              <>
                <YamlButton kind="ImageCatalog" name={name} />
                <RowButton
                  verb="Edit…"
                  name={name}
                  disabledReason={disabledReason}
                  onClick={() => setDialog({ kind: 'edit', catalog })}
                />
                {!isUnchanged && (
                  <RowButton
                    verb={builtInUrl === null ? 'Delete…' : 'Reset…'}
                    name={name}
                    disabledReason={disabledReason}
                    isDanger
                    onClick={() => setDialog({ kind: 'delete', catalog })}
                  />
                )}
              </>
            );
          }}
        />
      </ListState>
      {dialog?.kind === 'add' && <CatalogDialog onClose={onClose} />}
      {dialog?.kind === 'edit' && <CatalogDialog catalog={dialog.catalog} onClose={onClose} />}
      {dialog?.kind === 'delete' && <DeleteCatalogDialog catalog={dialog.catalog} onClose={onClose} />}
    </Panel>
  );
};

const describeSource = ({ url, builtInUrl }: Catalog): string => {
  if (builtInUrl === null) return 'Custom';
  return url === builtInUrl ? 'Publisher' : 'Mirror';
};

const toCatalogInput = ({ name, url, images }: Catalog) => ({
  name,
  url,
  images: images
    .filter(({ isBuiltIn }) => !isBuiltIn)
    .map(({ version, title, defaults, sources }) => ({ version, title, defaults, sources })),
});

const formatCustomImages = (catalog: Catalog | undefined): string => {
  const entries = catalog ? toCatalogInput(catalog).images : [];
  return entries.length === 0 ? '' : JSON.stringify(entries, null, 2);
};

/** Parses the list of images, which the form then validates. Returns null if the text is not JSON. */
const parseImages = (text: string): SetCatalogInput['images'] | null =>
  tryOrNull(() => JSON.parse(text.trim() || '[]'));

type CatalogDialogProps = {
  /** The catalog to edit. Without it, the dialog adds a catalog. */
  readonly catalog?: Catalog;
  readonly onClose: () => void;
};

const CatalogDialog = ({ catalog, onClose }: CatalogDialogProps) => {
  const api = useApi();
  const { form, control, values, toEdit } = useApiForm({
    schema: SetCatalogInputSchema,
    defaultValues: { name: catalog?.name ?? '', url: catalog?.url ?? '', images: formatCustomImages(catalog) },
    toInput: ({ name, url, images }) => ({ name, url: url.trim(), images: parseImages(images) ?? [] }),
  });
  const save = useComputeMutation({
    run: api.imageCatalogs.set.mutate,
    onSuccess: onClose,
  });
  const current = useImageCatalogs().data?.catalogs.find(({ name }) => name === catalog?.name);
  const toRequest = (input: ReturnType<typeof toCatalogInput>) => {
    if (!catalog) return { ...input, ifNoneMatch: '*' as const };
    const { base, fields } = rebaseEdit(toEdit(input), { opened: catalog, current }, toCatalogInput);
    return { ...fields, ifMatch: base.etag };
  };
  return (
    <FormDialog
      form={form}
      title={catalog ? `Edit catalog ${catalog.name}` : 'Add catalog'}
      description="New VMs trust the images and checksums at this URL, so use HTTPS and a server that you trust."
      verb="Save"
      icon={Library}
      rule="admin"
      disabledReason={parseImages(values.images) === null ? 'The custom images must be valid JSON.' : null}
      mutation={save}
      errorTitle="Failed to save the catalog"
      onSubmit={(input) => save.mutate(toRequest(input))}
      onClose={onClose}
    >
      {!catalog && <NameField control={control} name="name" />}
      <FormText
        control={control}
        name="url"
        label="URL"
        type="url"
        mono
        required
        hint={
          catalog?.builtInUrl ? `A mirror must have the layout of ${catalog.builtInUrl}` : 'Base URL of the images.'
        }
      />
      <FormTextArea control={control} name="images" label="Custom images" rows={6} hint="An optional JSON list." />
      <DocumentLink to="guides/images#add-a-catalog">Read about the format of the list</DocumentLink>
    </FormDialog>
  );
};

const DeleteCatalogDialog = ({ catalog, onClose }: { readonly catalog: Catalog; readonly onClose: () => void }) => {
  const { name, builtInUrl } = catalog;
  const verb = builtInUrl === null ? 'Delete catalog' : 'Reset catalog';
  return (
    <ConfirmDialog
      title={`${verb} ${name}?`}
      verb={verb}
      icon={Trash2}
      rule="admin"
      request={(api) => api.imageCatalogs.delete.mutate}
      input={{ name }}
      refresh="compute"
      errorTitle={`Failed to ${verb.toLowerCase()} ${name}`}
      onClose={onClose}
    >
      <p>The URL and the custom images of this catalog will be deleted. Downloaded images and VMs are kept.</p>
    </ConfirmDialog>
  );
};
