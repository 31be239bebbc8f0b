/** Functions for the shape that all resources share. They import no schema, so the shell can use them. */
import type { AnyResource, NewMetadata } from '@quorate/core/api/resources';

type Resource = Pick<AnyResource, 'metadata'>;

/** Returns the name that the dashboard displays, and that links and requests contain, such as `web.shop`. */
export const getFullName = ({ metadata }: Resource): string => metadata.fullName;

/** Returns the resource with this full name. `resources` is undefined while a list is loading. */
export const findResource = <Item extends Resource>(
  resources: readonly Item[] | undefined,
  fullName: string | null | undefined,
): Item | undefined => resources?.find(({ metadata }) => metadata.fullName === fullName);

/** Returns the option of a select field that stands for a resource. */
export const toNameOption = ({ metadata: { fullName } }: Resource) => ({ value: fullName, label: fullName });

/** Converts the name that a user typed for a new resource to its full name. See `useToFullName`. */
export const withFullName = <Input extends { readonly metadata: NewMetadata }>(
  input: Input,
  qualify: (name: string) => string,
): Input => ({ ...input, metadata: { ...input.metadata, name: qualify(input.metadata.name) } });

/**
 * Builds an update that fails with CONFLICT if another request has changed the resource.
 *
 * @param original - The resource from which the changes were derived, which in a dialog is the resource as it was when
 *   the dialog opened.
 */
export const toUpdateInput = <Spec>(
  original: Resource,
  { metadata, spec }: { readonly metadata?: NewMetadata; readonly spec: Spec },
) => {
  const { fullName, resourceVersion } = original.metadata;
  const { labels, description } = metadata ?? {};
  return { name: fullName, metadata: { labels, description, resourceVersion }, spec };
};
