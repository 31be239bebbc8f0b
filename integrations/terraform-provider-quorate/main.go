// Command terraform-provider-quorate is the OpenTofu and Terraform provider for Quorate.
package main

import (
	"context"
	"flag"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"terraform-provider-quorate/internal/provider"
)

func main() {
	debug := flag.Bool("debug", false, "run the provider for use with a debugger")
	flag.Parse()
	options := providerserver.ServeOpts{Address: "quorate.internal/quorate/quorate", Debug: *debug}
	if err := providerserver.Serve(context.Background(), provider.New, options); err != nil {
		log.Fatal(err)
	}
}
