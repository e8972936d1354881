/**
 * Checks a response against its schema. Parsing would be too strict, because node and client can run different
 * releases: an older node lacks fields, and a newer node has more fields and enum values.
 */
import { z } from "zod";
import { isObject } from "../../base/jsonGuards.ts";

const substituteSchemas = new WeakMap<z.core.$ZodType, z.ZodType>();

/**
 * Returns a schema with the type and documentation of `documented`, whose responses are validated against `checked`.
 */
export function withValidationSchema<Schema extends z.ZodType>(documented: Schema, checked: z.ZodType): Schema {
  const copy = documented.clone();
  substituteSchemas.set(copy, checked);
  return copy;
}

export function conformsToSchema(value: unknown, declared: z.core.$ZodType): boolean {
  const schema = substituteSchemas.get(declared) ?? declared;
  if (schema instanceof z.ZodOptional) return value === undefined || conformsToSchema(value, schema.unwrap());
  if (schema instanceof z.ZodNullable) return value === null || conformsToSchema(value, schema.unwrap());
  if (schema instanceof z.ZodEnum) return typeof value === "string";
  if (schema instanceof z.ZodUnion) return schema.options.some((option) => conformsToSchema(value, option));
  if (schema instanceof z.ZodArray)
    return Array.isArray(value) && value.every((each) => conformsToSchema(each, schema.element));
  if (schema instanceof z.ZodRecord)
    return isObject(value) && Object.values(value).every((each) => conformsToSchema(each, schema.valueType));
  if (schema instanceof z.ZodObject)
    return (
      isObject(value) && Object.entries(schema.shape).every(([name, member]) => conformsToSchema(value[name], member))
    );
  return z.safeParse(schema, value).success;
}
