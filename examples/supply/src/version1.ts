// Scripts for releases up to 0.5.0 name the first version by this file.
export { default } from "../frozen/1/src/application.ts";
